/** Both ends negotiate in the handshake which messages a link carries (protocol section 2, "Links"). */
import { describe, expect, test } from "vitest";
import { sameBytes } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { MESSAGE_NUMBERS } from "../../../../protocol/ordering/messages.ts";
import { FrameSplitter } from "../../../../server/network/links/frames.ts";
import {
  HANDSHAKE_BODY_BYTES_MAX,
  Handshake,
  type HandshakeStep,
  peerSecret,
} from "../../../../server/network/links/handshake.ts";
import {
  nonceOf,
  REQUIRED_VOCABULARY,
  VOCABULARY,
  type Vocabulary,
} from "../../../../server/network/links/vocabulary.ts";
import { CLUSTER, TcpHarness } from "../../../component/network/links/tcp-harness.ts";

const LENGTH_BYTES = 4;
/** The nonce ends a HELLO. */
const NONCE_BYTES = 32;
const thisRelease = (): Uint8Array => nonceOf(nodeCrypto, VOCABULARY);
const firstRelease = (): Uint8Array => nodeCrypto.random(NONCE_BYTES);

type Change = (hello: Uint8Array) => void;

/** A whole handshake of replicas 0 and 1. `change` may alter the dialler's HELLO, and `changeAnswer` the listener's. */
function shake(nonces: readonly (() => Uint8Array)[], change?: Change, changeAnswer?: Change) {
  const members = new TcpHarness([0, 1]);
  const contextOf = (self: 0 | 1) => {
    const identity = members.identity(self);
    const secret = peerSecret(nodeCrypto, { cluster: CLUSTER, identity, member: members.member(1 - self) });
    const nonce = nonces[self] as () => Uint8Array;
    const open = { secretOf: () => secret, refuses: () => false, nonce };
    const { boxSecret, boxKey } = identity;
    return { crypto: nodeCrypto, cluster: CLUSTER, self, boxSecret, boxKey, ...open };
  };
  const { handshake: dialler, bytes } = Handshake.dial(contextOf(0), 1);
  change?.(bytes.subarray(LENGTH_BYTES));
  const ends = [dialler, Handshake.listen(contextOf(1))] as const;
  const last: (HandshakeStep | undefined)[] = [];
  const receive = (at: 0 | 1, stream: Uint8Array): void => {
    const answers: Uint8Array[] = [];
    new FrameSplitter(HANDSHAKE_BODY_BYTES_MAX).push(stream, (body) => {
      if (last[at]?.type === "fault") return null;
      if (at === 0 && !last[at]) changeAnswer?.(body);
      const step = ends[at].receive(body);
      last[at] = step;
      if (step.type === "send" || step.type === "done") answers.push(step.bytes);
      return null;
    });
    if (answers.length > 0) receive(at === 0 ? 1 : 0, Buffer.concat(answers));
  };
  receive(1, bytes);
  return { dialler: last[0] as HandshakeStep, listener: last[1] as HandshakeStep };
}

function vocabularyOf(step: HandshakeStep): Vocabulary {
  if (step.type !== "done") throw new Error(`not done: ${step.type}`);
  return step.vocabulary;
}

const PIECES = 62;
const ENCRYPTS = 63;
const TOO_OLD = { type: "fault", code: "LINK_TOO_OLD" };
const OLD_NONCES: [string, () => Uint8Array][] = [
  ["runs the first release", firstRelease],
  ["cannot encrypt", () => nonceOf(nodeCrypto, VOCABULARY, [PIECES])],
  ["has no flow control", () => nonceOf(nodeCrypto, VOCABULARY, [ENCRYPTS])],
  ["lacks a required type", () => nonceOf(nodeCrypto, new Set([...VOCABULARY].filter((type) => type !== "SUMMARY")))],
];

describe("message type negotiation between two replicas", () => {
  test.each([
    ["this release", VOCABULARY],
    ["the last release", REQUIRED_VOCABULARY],
  ])("yields the types that both ends support with a peer on %s", (_, theirs) => {
    const { dialler, listener } = shake([() => nonceOf(nodeCrypto, theirs), thisRelease]);
    expect([vocabularyOf(dialler), vocabularyOf(listener)]).toEqual([theirs, theirs]);
  });

  test.each(OLD_NONCES)("ends without an answer if the dialler %s", (_, old) => {
    expect(shake([old, thisRelease])).toEqual({ dialler: undefined, listener: TOO_OLD });
  });

  test.each(OLD_NONCES)("ends before the dialler's PROOF if the listener %s", (_, old) => {
    const age = (hello: Uint8Array): void => hello.set(old(), hello.length - NONCE_BYTES);
    const { dialler, listener } = shake([thisRelease, thisRelease], undefined, age);
    expect([dialler, listener.type]).toEqual([TOO_OLD, "send"]);
  });

  test("fails with LINK_MAC if a man in the middle replaces a nonce", () => {
    const ends = shake([thisRelease, thisRelease], (hello) => hello.set(thisRelease(), hello.length - NONCE_BYTES));
    expect(ends).toEqual({
      dialler: { type: "fault", code: "LINK_MAC" },
      listener: { type: "fault", code: "LINK_MAC" },
    });
  });

  test("uses fresh nonces, and requires the types of the last release", () => {
    expect(sameBytes(thisRelease(), thisRelease())).toBe(false);
    expect(Math.max(...[...REQUIRED_VOCABULARY].map((type) => MESSAGE_NUMBERS[type]))).toBe(34);
  });
});
