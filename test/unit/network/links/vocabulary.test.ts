/** Both ends negotiate in the handshake which messages a link carries (protocol section 2, "Links"). */
import { describe, expect, test } from "vitest";
import { sameBytes } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import type { Links } from "../../../../server/network/base/contract.ts";
import { FrameSplitter } from "../../../../server/network/links/frames.ts";
import {
  HANDSHAKE_BODY_BYTES_MAX,
  Handshake,
  type HandshakeStep,
  peerSecret,
} from "../../../../server/network/links/handshake.ts";
import { say } from "../../../../server/network/links/say.ts";
import { FIRST_VOCABULARY, nonceOf, VOCABULARY, type Vocabulary } from "../../../../server/network/links/vocabulary.ts";
import { CLUSTER, TcpHarness } from "../../../component/network/links/tcp-harness.ts";

const LENGTH_BYTES = 4;
/** The nonce ends a HELLO. */
const NONCE_BYTES = 32;
const thisRelease = (): Uint8Array => nonceOf(nodeCrypto, VOCABULARY);
const firstRelease = (): Uint8Array => nodeCrypto.random(NONCE_BYTES);

/** A whole handshake of replicas 0 and 1; `change` may alter the HELLO of the dialler on its way. */
function shake(nonces: readonly (() => Uint8Array)[], change: (hello: Uint8Array) => void = () => undefined) {
  const members = new TcpHarness([0, 1]);
  const contextOf = (self: 0 | 1) => {
    const identity = members.identity(self);
    const secret = peerSecret(nodeCrypto, { cluster: CLUSTER, identity, member: members.member(1 - self) });
    const nonce = nonces[self] as () => Uint8Array;
    const open = { secretOf: () => secret, refuses: () => false, mustEncrypt: () => false, nonce };
    const { boxSecret, boxKey } = identity;
    return { crypto: nodeCrypto, cluster: CLUSTER, self, boxSecret, boxKey, ...open };
  };
  const { handshake: dialler, bytes } = Handshake.dial(contextOf(0), 1);
  change(bytes.subarray(LENGTH_BYTES));
  const ends = [dialler, Handshake.listen(contextOf(1))] as const;
  const last: (HandshakeStep | undefined)[] = [];
  const receive = (at: 0 | 1, stream: Uint8Array): void => {
    const answers: Uint8Array[] = [];
    new FrameSplitter(HANDSHAKE_BODY_BYTES_MAX).push(stream, (body) => {
      if (last[at]?.type === "fault") return null;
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

describe("message type negotiation between two replicas", () => {
  test.each([
    ["this release", "this release", thisRelease, thisRelease, VOCABULARY],
    ["this release", "the first release", thisRelease, firstRelease, FIRST_VOCABULARY],
    ["the first release", "this release", firstRelease, thisRelease, FIRST_VOCABULARY],
  ])("yields the types that both ends support when %s dials %s", (_one, _other, dials, listens, expected) => {
    const { dialler, listener } = shake([dials, listens]);
    expect(vocabularyOf(dialler)).toEqual(expected);
    expect(vocabularyOf(listener)).toEqual(expected);
  });

  test("excludes in both directions a type that one end lacks", () => {
    const between = new Set([...VOCABULARY].filter((type) => type !== "HAVE"));
    const { dialler, listener } = shake([() => nonceOf(nodeCrypto, between), thisRelease]);
    expect(vocabularyOf(dialler)).toEqual(between);
    expect(vocabularyOf(listener)).toEqual(between);
  });

  test("enables encryption if and only if both ends support it", () => {
    const before = (): Uint8Array => nonceOf(nodeCrypto, VOCABULARY, { encrypts: false });
    const releases = [firstRelease, before, thisRelease];
    for (const dials of releases) {
      for (const listens of releases) {
        const encrypted = dials === thisRelease && listens === thisRelease;
        for (const end of Object.values(shake([dials, listens]))) {
          expect(end.type === "done" && end.cipher.encrypts).toBe(encrypted);
        }
      }
    }
  });

  test("fails with LINK_MAC if a man in the middle adds or removes a type", () => {
    for (const [from, to] of [
      [thisRelease, firstRelease],
      [firstRelease, thisRelease],
      [thisRelease, () => nonceOf(nodeCrypto, FIRST_VOCABULARY)],
    ] as const) {
      const ends = shake([from, thisRelease], (hello) => hello.set(to(), hello.length - NONCE_BYTES));
      expect(ends).toEqual({
        dialler: { type: "fault", code: "LINK_MAC" },
        listener: { type: "fault", code: "LINK_MAC" },
      });
    }
  });

  test("uses fresh nonces, and assumes a fixed set of 22 message types for a peer on the first release", () => {
    expect(sameBytes(thisRelease(), thisRelease())).toBe(false);
    expect(FIRST_VOCABULARY.size).toBe(22);
  });

  test("lets a replica send a message only to peers that support its type", () => {
    const heard: number[] = [];
    const links = {
      knows: (peer, type) => peer !== 2 && type === "ASK",
      send: (peer) => heard.push(peer),
    } as Partial<Links>;
    const ask: Message = { type: "ASK", view: 0, regency: 0 };
    say(links as Links, [1, 2, 3], ask);
    expect(heard.splice(0)).toEqual([1, 3]);
    say(links as Links, [1, 2, 3], { type: "FETCH_LINKS", view: 0, regency: 0 });
    expect(heard).toEqual([1, 2, 3]);
  });
});
