/**
 * Lies of a replica to its clients. It has the keys of the connection and of its own replies, so these lies are
 * authentic.
 */

import { bytesOf, type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { LINK_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { encodeLeader, encodeLinks, LINKS } from "../../../protocol/gateway/capabilities.ts";
import {
  type CollectedReply,
  decodeGatewayFrame,
  encodeCollectedReply,
  type GatewayFrame,
  REPLY_BODIES,
  REPLY_STATUSES,
  type Reply,
} from "../../../protocol/gateway/client-frames.ts";
import type { Answer } from "../contract.ts";
import { flipped } from "./mutate.ts";
import type { Liar, Tactic } from "./tactic.ts";

export type Answerer = Omit<Liar, "guild"> & { readonly guild: Pick<Liar["guild"], "crypto"> };

const LATE_US_MAX = 3_000_000;
const HOUR_MS = 3_600_000;

function opened({ frame }: Answer): GatewayFrame | null {
  const read = decodeGatewayFrame(frame);
  return isRejection(read) ? null : read;
}

function replyIn(answer: Answer): Reply | null {
  const frame = opened(answer);
  if (frame?.type === "COLLECTED_REPLY") return frame.own;
  return frame?.type === "REPLY" ? frame : null;
}

/** Keeps connections open, and answers nobody, or only some of the sessions. */
export function mutedReplies({ random }: Liar): Tactic {
  const oneIn = random.chance(0.8) ? 1 : 2;
  return {
    answer(answer) {
      const reply = replyIn(answer);
      return reply && reply.session % oneIn === 0 ? [] : null;
    },
  };
}

/** Late, out of order, and sometimes twice. */
export function lateReplies({ random }: Liar): Tactic {
  const lateUs = random.below(LATE_US_MAX);
  return {
    answer(answer) {
      if (!replyIn(answer)) return null;
      return [...(random.chance(0.2) ? [answer] : []), { ...answer, delayUs: 1 + random.below(lateUs) }];
    },
  };
}

export function falseReplies({ others, guild, random }: Answerer): Tactic {
  let earlier: Uint8Array = EMPTY;
  const saying = (result: Uint8Array): { result: Uint8Array; resultDigest: Digest; body: "full" } => {
    return { result, resultDigest: guild.crypto.sha256(result), body: "full" };
  };
  const lies: readonly ((reply: Reply) => Partial<Reply>)[] = [
    () => ({ status: random.pick(REPLY_STATUSES), ...saying(EMPTY) }),
    ({ session }) => {
      const watermark = random.pick([session, Number.MAX_SAFE_INTEGER]);
      return { status: "SESSION_EXPIRED", ...saying(new Writer(8).u53(watermark).finish()) };
    },
    () => ({ status: "REFUSED", ...saying(utf8(random.pick(["SESSION_AHEAD", "NOT_PERMITTED", "STORAGE_FULL"]))) }),
    () => ({ status: "OK", ...saying(earlier) }),
    ({ result }) => saying(flipped(result, random)),
    ({ result }) => ({ result: flipped(result, random) }),
    () => ({ body: random.pick(REPLY_BODIES) }),
    () => ({ position: random.pick([0, Number.MAX_SAFE_INTEGER]) }),
    ({ view }) => ({ view: view + 1, status: random.pick(["OK", "NEWER_VIEW"] as const) }),
    () => ({ replica: random.pick(others) }),
  ];
  const known = random.chance(0.5) ? lies : [random.pick(lies)];
  return {
    answer(answer) {
      const reply = replyIn(answer);
      if (!reply) return null;
      const lie = { ...answer, frame: answer.authentic({ ...reply, ...random.pick(known)(reply) }) };
      earlier = reply.result;
      return random.chance(0.2) ? [lie, lie, answer] : [lie];
    },
  };
}

/** As the leader, it changes the answer that it gives for all. */
export function falseCollected({ self, guild, random }: Answerer): Tactic {
  type Proofs = CollectedReply["others"];
  let earlier: Proofs = [];
  const lies: readonly ((own: Reply, proofs: Proofs) => readonly [Reply, Proofs])[] = [
    (own, proofs) => [own, proofs.slice(1)],
    (own, proofs) => [own, proofs.map(() => proofs[0] as Reply)],
    (own, proofs) => [own, proofs.map((proof) => ({ ...proof, mac: own.mac, replica: self }))],
    (own, proofs) => [own, proofs.map((proof) => ({ ...proof, replica: proof.replica + 1 }))],
    (own) => [own, earlier],
    (own, proofs) => [{ ...own, body: random.pick(["digest", "gone"] as const) }, proofs],
    (own, proofs) => [{ ...own, result: flipped(own.result, random) }, proofs],
    (own, proofs) => [{ ...own, status: random.pick(REPLY_STATUSES) }, proofs],
    (own, proofs) => {
      const result = flipped(own.result, random);
      return [{ ...own, result, resultDigest: guild.crypto.sha256(result) }, proofs];
    },
  ];
  return {
    answer(answer) {
      const collected = opened(answer);
      if (collected?.type !== "COLLECTED_REPLY") return null;
      const [own, proofs] = random.pick(lies)(collected.own, collected.others);
      earlier = collected.others;
      const mac = replyIn({ ...answer, frame: answer.authentic(own) })?.mac ?? own.mac;
      const macs = proofs.map((proof) => ({ replica: proof.replica, mac: bytesOf(proof.mac) }));
      return [{ ...answer, frame: encodeCollectedReply(own, mac, macs) }];
    },
  };
}

/** About who leads, about the views, and about the time. */
export function falseHints({ others, random }: Answerer): Tactic {
  const offMs = random.pick([0, -2 * HOUR_MS, 2 * HOUR_MS]);
  return {
    toldTimeMs: (timeMs) => timeMs + offMs,
    answer(answer) {
      if (answer.frame[0] !== LINKS) return null;
      const frame = opened(answer);
      const hint = frame?.type === "LEADER" ? frame.hint : null;
      if (!hint) {
        // This also forges the other frames that have the form of LINKS.
        const reader = new Reader(answer.frame.subarray(1));
        const fromView = reader.u32();
        const links = Array.from({ length: reader.u8() }, () => reader.bytes(LINK_BYTES_MAX));
        const forged = random.pick([[], links.slice(1), links.map((link) => flipped(link, random))]);
        return [{ ...answer, frame: encodeLinks(fromView, forged) }];
      }
      const regency = hint.regency + random.below(2 * others.length + 2);
      const lie = encodeLeader({ ...hint, regency, collects: random.chance(0.8), full: random.chance(0.2) });
      return [{ ...answer, frame: lie }];
    },
  };
}
