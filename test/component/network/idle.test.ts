// Tier: component
/** Idle timeouts of the ws gateway (docs/reference/limits.md, "Timeouts"). uWebSockets.js implements its own. */
import { once } from "node:events";
import type { Socket } from "node:net";
import { setImmediate as nextPass } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { WebSocket } from "ws";
import { GATEWAY_LIMITS } from "../../../server/network/gateway/client-sessions.ts";
import { openWsGateway } from "../../../server/network/gateway/gateway-ws.ts";

test("the gateway pings and then disconnects a silent client, but keeps one that answers or sends slowly", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const nothing = (): void => undefined;
  const open = () => ({ closed: false, authenticated: true, account: "", received: nothing, gone: nothing });
  const sessions = { limits: GATEWAY_LIMITS, size: 0, open, full: nothing, fault: nothing, close: nothing };
  const server = await openWsGateway({ sessions, listen: { host: "127.0.0.1", port: 0 }, setting: "", socketsMax: 9 });
  onTestFinished(() => server.close());
  const dial = async (autoPong: boolean) => {
    const socket = new WebSocket(`ws://127.0.0.1:${server.port}`, { autoPong });
    const client = { socket, pings: 0, stream: undefined as Socket | undefined };
    socket.on("upgrade", (response) => (client.stream = response.socket)).on("ping", () => client.pings++);
    await once(socket, "open");
    return client;
  };
  const [silent, answering, slow] = [await dial(false), await dial(true), await dial(false)];
  // The header of a frame of 100 bytes.
  slow.stream?.write(Uint8Array.of(0x82, 0x80 | 100, 0, 0, 0, 0));
  for (let passedMs = 0; passedMs < 2 * GATEWAY_LIMITS.idleMs; passedMs += 1_000) {
    slow.stream?.write(Uint8Array.of(0));
    vi.advanceTimersByTime(1_000);
    for (let passes = 0; passes < 5; passes++) await nextPass();
  }
  expect([silent, answering, slow].map(({ socket }) => socket.readyState === WebSocket.OPEN)).toEqual([
    false,
    true,
    true,
  ]);
  expect([silent.pings, answering.pings > 1, slow.pings]).toEqual([1, true, 0]);
});
