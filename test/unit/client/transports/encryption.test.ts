/** What a man in the middle between a client and the replicas can read and do (protocol section 2, "Encryption"). */
import { expect, test } from "vitest";
import type { Channel, Transport } from "../../../../client/base/ports.ts";
import { encrypting } from "../../../../client/transports/encryption.ts";
import { EMPTY, latin1 } from "../../../../protocol/base/bytes.ts";
import { isRejection, QuorateError } from "../../../../protocol/base/errors.ts";
import {
  decodeClientFrame,
  decodeGatewayFrame,
  encodeHello,
  encodeReply,
  encodeWelcome,
} from "../../../../protocol/gateway/client-frames.ts";
import { decodeRequest } from "../../../../protocol/ordering/request.ts";
import { EncryptingGateways } from "../encrypting-gateways.ts";
import { crypto, FakeClock, FakeCluster } from "../fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";

/**
 * Sits between a client and the replicas. `fromReplica` and `fromClient` see each frame, and return what is passed on.
 */
class Observer implements Transport {
  readonly seen: string[] = [];
  fromReplica: (frame: Uint8Array) => Uint8Array = (frame) => frame;
  /** Null: the frame is not passed on. */
  fromClient: (frame: Uint8Array, answer: (frame: Uint8Array) => void) => Uint8Array | null = (frame) => frame;
  readonly #next: Transport;

  constructor(next: Transport) {
    this.#next = next;
  }

  open(...[member, events]: Parameters<Transport["open"]>): Channel {
    const onFrame = (frame: Uint8Array): void => {
      this.seen.push(latin1(frame));
      events.onFrame(this.fromReplica(frame));
    };
    const channel = this.#next.open(member, { onFrame, onClosed: (closed) => events.onClosed(closed) });
    return {
      queuedBytes: 0,
      send: (frame) => {
        this.seen.push(latin1(frame));
        const passed = this.fromClient(frame, (answer) => events.onFrame(answer));
        if (passed) channel.send(passed);
      },
      close: () => channel.close(),
    };
  }
}

function observed() {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ n: 4, mode: "bft", clock });
  const observer = new Observer(new EncryptingGateways(cluster));
  return { clock, cluster, observer, transport: encrypting(observer, crypto) };
}

/** Replaces the nonce of a HELLO by one of the first release, which cannot encrypt. */
function downgradeHello(frame: Uint8Array): Uint8Array {
  const hello = decodeGatewayFrame(frame);
  if (isRejection(hello) || hello.type !== "HELLO") return frame;
  return encodeHello({ ...hello, nonce: crypto.random(32) });
}

test("a client writes and reads over encrypted connections", async () => {
  const { clock, cluster, observer, transport } = observed();
  const kv = await awaitResult(clock, opened(cluster, clock, { transport }));
  await awaitResult(clock, kv.put("secret key", "secret value"), 500);
  expect((await awaitResult(clock, kv.get("secret key")))?.value).toBe("secret value");
  expect(observer.seen.some((frame) => frame.includes("secret"))).toBe(false);
  expect(cluster.faults).toEqual([]);
  expect(kv.replicas().every(({ connected, faults }) => connected && faults === 0)).toBe(true);
});

test("a client sends nothing to replicas that cannot encrypt, and says why at once", async () => {
  const { clock, cluster, observer, transport } = observed();
  const sent: Uint8Array[] = [];
  observer.fromReplica = downgradeHello;
  observer.fromClient = (frame) => (sent.push(frame) > 0 ? frame : null);
  const error = await errorOf(clock, opened(cluster, clock, { transport, timeoutMs: 60_000 }), 100);
  expect(error).toMatchObject({ code: "REFUSED", message: expect.stringContaining("cannot encrypt; install a newer") });
  expect((error as Error).message).not.toContain("kv client grant");
  expect(sent).toEqual([]);
});

/** Answers a client as a gateway of the first release would, but without the keys of the replica. */
function pretend(frame: Uint8Array): Uint8Array | null {
  const decoded = decodeClientFrame(frame);
  if (isRejection(decoded)) return encodeWelcome();
  if (decoded.type === "AUTH") return encodeWelcome();
  if (decoded.type !== "REQUEST") return null;
  const { cluster, client, session, sequence, kind, digest } = decodeRequest(crypto, decoded.request);
  const fields = { replica: 0, view: 0, session, sequence, kind, requestDigest: digest, status: "NOT_READY" } as const;
  const result = { position: 0, resultDigest: crypto.sha256(EMPTY), body: "full", result: EMPTY } as const;
  const key = crypto.macKey(new Uint8Array(32));
  return encodeReply(crypto, key, { cluster, client }, { ...fields, ...result });
}

test.each([
  ["downgrades the handshake to plain text and relays the rest", true, false],
  ["downgrades the handshake and impersonates the replica", true, true],
  ["impersonates a replica without downgrading the handshake", false, true],
])(
  "the SDK's connect() fails, and no request reaches a replica, if a man in the middle %s",
  async (_what, ages, answers) => {
    const { clock, cluster, observer, transport } = observed();
    if (ages) observer.fromReplica = downgradeHello;
    if (answers) {
      observer.fromClient = (frame, answer) => {
        const pretended = pretend(frame);
        if (pretended) clock.turnEnd(() => answer(pretended));
        return null;
      };
    }
    const attempt = opened(cluster, clock, { transport, timeoutMs: 2_000 });
    expect(await errorOf(clock, attempt, 4_000)).toBeInstanceOf(QuorateError);
    expect(cluster.replicas.flatMap(({ received }) => received)).toEqual([]);
  },
);

test("a client that receives a tampered encrypted frame counts one fault for that replica and reconnects", async () => {
  const { clock, cluster, observer, transport } = observed();
  const kv = await awaitResult(clock, opened(cluster, clock, { transport }));
  await awaitResult(clock, kv.put("a", "1"), 500);
  let changes = 1;
  observer.fromReplica = (frame) => (changes-- > 0 ? frame.map((byte, at) => (at === 30 ? byte ^ 1 : byte)) : frame);
  expect((await awaitResult(clock, kv.get("a"), 500))?.value).toBe("1");
  await clock.advance(2_000);
  expect(kv.replicas().map(({ connected }) => connected)).toEqual([true, true, true, true]);
  expect(kv.replicas().reduce((sum, { faults }) => sum + faults, 0)).toBe(1);
});
