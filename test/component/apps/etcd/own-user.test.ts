// Tier: component
/** The check of a connection's user, where that user is unknown. */
import { once } from "node:events";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { ownUserCheck } from "../../../../apps/etcd/own-user.ts";
import { SocketOwners } from "../../../../platform/socket-owners.ts";
import { connected } from "../../../support/socket-pair.ts";

describe.runIf(process.platform === "linux")("kv etcd refuses", () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    return () => void vi.useRealTimers();
  });

  test("a connection that has closed, and does not log it", async () => {
    const { client, accepted } = await connected();
    await once(client.end("request"), "finish");
    await once(client.destroy(), "close");
    const logged: string[] = [];
    const admits = ownUserCheck((text) => logged.push(text));
    expect([await admits(accepted), logged]).toEqual([false, []]);
  });

  test("an open connection whose user is unknown, and logs it", async () => {
    const { accepted } = await connected();
    const peerOf = vi.spyOn(SocketOwners.prototype, "peerOf").mockResolvedValue(null);
    onTestFinished(() => peerOf.mockRestore());
    const logged: string[] = [];
    const admitted = ownUserCheck((text) => logged.push(text))(accepted);
    await vi.advanceTimersByTimeAsync(1_000);
    expect([await admitted, logged]).toEqual([false, [expect.stringContaining("of an unknown user")]]);
  });
});

test.for([
  ["darwin", /cannot tell which user connects.* use --listen unix:PATH, --password-file.*--allow-anyone/],
  ["win32", /cannot tell which user connects.* use --password-file.*--allow-anyone/],
] as const)("on %s, kv etcd opens no TCP port to every local user by default", ([platform, refusal]) => {
  expect(() => ownUserCheck(() => undefined, platform)).toThrow(refusal);
});
