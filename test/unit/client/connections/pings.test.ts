// Tier: slow-unit
/**
 * The SDK and the rules of a real gateway on a line that may be dead or slow, in fake time (protocol section 2,
 * "Pings").
 */

import { describe, expect, test } from "vitest";
import type { Channel, ChannelEvents, Transport } from "../../../../client/base/ports.ts";
import { readU32 } from "../../../../protocol/base/layout.ts";
import {
  CLIENT_SILENCE_MS_MAX,
  CLIENT_TICK_MS,
  IDLE_CONNECTION_MS_MAX,
  LINK_BYTES_MAX,
} from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { encodeLinks, encodeSignal } from "../../../../protocol/gateway/capabilities.ts";
import { encodeGrant, encodeRequestState } from "../../../../protocol/gateway/large-requests.ts";
import type { ClientSession } from "../../../../server/network/gateway/client-session.ts";
import { ClientSessions, GATEWAY_LIMITS } from "../../../../server/network/gateway/client-sessions.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { crypto, FakeClock, FakeCluster } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, opened } from "../fixture.ts";

const STEP_MS = 50;

/** One direction of a connection. */
class Pipe {
  readonly frames: Uint8Array[] = [];
  /** Bytes of the first frame that have been transmitted. */
  passedBytes = 0;
  dead = false;

  flow(bytes: number, arrive: (frame: Uint8Array) => void): void {
    if (this.dead) return;
    this.passedBytes += bytes;
    for (let [frame] = this.frames; frame && frame.length <= this.passedBytes; [frame] = this.frames) {
      this.passedBytes -= frame.length;
      arrive(this.frames.shift() as Uint8Array);
    }
    if (this.frames.length === 0) this.passedBytes = 0;
  }
}

class Line implements Transport {
  bytesPerSecond = 1e9;
  /** The replica's process is stalled. */
  busy = false;
  logins = 0;
  readonly requestBytes: number[] = [];
  readonly wires: { up: Pipe; down: Pipe; session: ClientSession | null; events: ChannelEvents; heardAt: number }[] =
    [];
  readonly #gateway: ClientSessions;
  readonly #kind: { blind?: boolean };
  readonly #clock: FakeClock;

  constructor(clock: FakeClock, { cluster }: FakeCluster, kind: { blind?: boolean }) {
    this.#kind = kind;
    this.#clock = clock;
    const every = (ms: number, run: () => void): (() => void) => {
      clock.after(ms, () => {
        if (!this.busy) run();
        every(ms, run);
      });
      return () => undefined;
    };
    this.#gateway = new ClientSessions({
      crypto,
      cluster: cluster.id,
      replica: 0,
      identity: newIdentity(crypto),
      view: 0,
      limits: GATEWAY_LIMITS,
      time: { nowMs: () => clock.now, every },
      authenticate: () => ({ client: cluster.id }),
      events: {
        ...OPEN_GATEWAY_EVENTS,
        timeMs: () => clock.wallMs(),
        onUpload: (connection, { sequence }) => connection.send(encodeGrant({ sequence, open: true })),
        onRepeat: (connection, { sequence, purpose }) =>
          purpose === "repeat" && connection.send(encodeRequestState(sequence, "missing")),
        onAuthenticated: () => void this.logins++,
        onRequest: (_, __, request) => void this.requestBytes.push(request.length),
        onClosed: () => undefined,
        onFault: () => undefined,
      },
    });
    every(STEP_MS, () => this.#flow());
  }

  open(_: unknown, events: ChannelEvents): Channel {
    const wire = { up: new Pipe(), down: new Pipe(), session: null, events, heardAt: 0 };
    this.wires.push(wire);
    const { blind } = this.#kind;
    return {
      queuedBytes: 0,
      get arrivingBytes() {
        return blind ? undefined : wire.down.passedBytes;
      },
      send: (frame) => void wire.up.frames.push(frame),
      close() {
        wire.up.dead = wire.down.dead = true;
      },
    };
  }

  #flow(): void {
    const bytes = (this.bytesPerSecond * STEP_MS) / 1_000;
    for (const wire of this.wires) {
      const send = (frame: Uint8Array) => wire.down.frames.push(frame) > 0;
      wire.session ??= this.#gateway.open({ remote: "", queuedBytes: 0, together: null, send, end: () => undefined });
      wire.up.flow(bytes, (frame) => {
        wire.heardAt = this.#clock.now;
        wire.session?.decrypted(frame);
      });
      wire.down.flow(bytes, wire.events.onFrame);
    }
  }
}

async function onLine(kind: { blind?: boolean } = {}) {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ n: 1, clock });
  const line = new Line(clock, cluster, kind);
  const kv = await awaitResult(clock, opened(cluster, clock, { transport: line }), 1_000);
  await clock.advance(10_000);
  const [wire] = line.wires as [Line["wires"][number]];
  return { clock, kv, line, wire };
}

const KINDS: [string, { blind?: boolean }][] = [
  ["in Node.js", {}],
  ["in a browser", { blind: true }],
];
/** A leader hint of the wrong length counts as none. */
const LARGE_FRAME = encodeLinks(readU32(encodeSignal("ASK_LEADER"), 1), Array(16).fill(new Uint8Array(LINK_BYTES_MAX)));

describe("a client connection that silently drops all traffic", () => {
  test.each(KINDS)("is replaced within 5 s although the client is idle, %s", async (_, kind) => {
    for (const directions of [["up", "down"], ["up"], ["down"]] as const) {
      const { clock, line, wire } = await onLine(kind);
      for (const direction of directions) wire[direction].dead = true;
      await clock.advance(5_000);
      expect(line.logins).toBe(2);
    }
  });

  test.each(KINDS)("is replaced at once after the client's process was frozen, %s", async (_, kind) => {
    const { clock, line, wire } = await onLine(kind);
    wire.up.dead = wire.down.dead = true;
    clock.now += 400_000;
    await clock.advance(10 * STEP_MS);
    expect(line.logins).toBe(2);
  });

  test("is replaced after the next check if the monotonic clock has missed the freeze", async () => {
    const { clock, line, wire } = await onLine();
    wire.up.dead = wire.down.dead = true;
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => wallMs() + 400_000;
    await clock.advance(CLIENT_TICK_MS + 10 * STEP_MS);
    expect(line.logins).toBe(2);
  });

  test("is replaced within 8 s if a large request was sent on it", async () => {
    const { clock, kv, line, wire } = await onLine();
    wire.up.dead = wire.down.dead = true;
    kv.put("a", "x".repeat(1_000_000), { timeoutMs: 60_000 }).catch(() => undefined);
    await clock.advance(8_000);
    expect(line.requestBytes[0]).toBeGreaterThan(1_000_000);
  });

  test.each([5, 10, 30])(
    "does not cause the loss of a lease with a TTL of %i s, whenever the connection dies",
    async (seconds) => {
      for (let phase = 0; phase < 10; phase++) {
        const { clock, cluster } = await connectedToStore();
        let epoch = 0;
        const transport: Transport = {
          open(member, events) {
            const born = epoch;
            const onFrame = (frame: Uint8Array) => born === epoch && events.onFrame(frame);
            const channel = cluster.open(member, { ...events, onFrame });
            return { ...channel, send: (frame) => born === epoch && channel.send(frame), arrivingBytes: 0 };
          },
        };
        cluster.regency = 0;
        const kv = await awaitResult(clock, opened(cluster, clock, { transport }));
        const lease = await awaitResult(clock, kv.lease(seconds));
        await clock.advance(1_000 * seconds * (1 + phase / 30) - 1);
        epoch++;
        await clock.advance(1_000 * seconds);
        expect(lease.signal.reason).toBeUndefined();
      }
    },
  );
});

describe("the client keeps a connection open", () => {
  test.each(KINDS)("while it is idle, and pings the replica at least every 3 s, %s", async (_, kind) => {
    const { clock, line, wire } = await onLine(kind);
    await clock.advance(120_000);
    expect(line.wires).toHaveLength(1);
    expect(clock.now - wire.heardAt).toBeLessThan(3_000);
  });

  test("while the client's event loop is blocked", async () => {
    const { clock, line } = await onLine();
    for (let round = 0; round < 8; round++) {
      clock.now += 60_000;
      await clock.advance(700);
    }
    expect(line.logins).toBe(1);
  });

  test("while the replica is stalled, but reports it as disconnected meanwhile", async () => {
    const { clock, kv, line } = await onLine();
    line.busy = true;
    await clock.advance(12_000);
    expect(kv.replicas()).toMatchObject([{ connected: false, fault: { message: "does not answer" } }]);
    line.busy = false;
    await clock.advance(CLIENT_SILENCE_MS_MAX);
    expect(kv.replicas()).toMatchObject([{ connected: true, fault: null }]);
    expect(line.logins).toBe(1);
  });

  test.each(KINDS)("while it receives a large frame over a slow link, %s", async (_, kind) => {
    const { clock, kv, line, wire } = await onLine(kind);
    line.bytesPerSecond = 5_000;
    wire.session?.send(LARGE_FRAME);
    await clock.advance(45_000);
    expect([wire.down.passedBytes > 0, kv.replicas()[0]?.connected]).toEqual([true, true]);
    expect(clock.now - wire.heardAt).toBeLessThan(IDLE_CONNECTION_MS_MAX / 2);
    await clock.advance(20_000);
    expect(line.wires).toHaveLength(1);
  });

  test.each<(typeof KINDS)[number]>([
    ["in Node.js", {}],
    ["in a browser", { blind: true }],
  ])("while it sends a large frame over a slow link, %s", async (_, kind) => {
    const { clock, kv, line } = await onLine(kind);
    line.bytesPerSecond = 5_000;
    kv.put("a", "x".repeat(250_000), { timeoutMs: 60_000 }).catch(() => undefined);
    await clock.advance(55_000);
    expect([line.wires.length, line.requestBytes.length]).toEqual([1, 1]);
  });
});
