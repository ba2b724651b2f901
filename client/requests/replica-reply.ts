/**
 * One replica's reply, as a caller may receive it (`onReply`). The reply is verified, so it comes from this replica. But one reply is not
 * an answer: only a quorum of equal replies is an answer (protocol section 3).
 */
import { bytesOf, hex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply, ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { decodeResults } from "../../protocol/store/commands.ts";

/** The reply of one replica to a command. It is proven to come from this replica, but only a quorum of equal replies is an answer. */
export interface ReplicaReply {
  readonly replica: number;
  readonly status: ReplyStatus;
  /** SHA-256 of the results of the request that carried the command. Two replicas with equal digests have equal results. */
  readonly digest: string;
  /** This command's result, if the replica sent it and it matches the digest. */
  readonly result: Uint8Array | null;
}

/** Returns a function that takes the position of a command in the request, and returns the replica's reply to that command. */
export function heardIn(crypto: Crypto, reply: Reply): (index: number) => ReplicaReply {
  const { replica, status, resultDigest } = reply;
  const digest = hex(bytesOf(resultDigest));
  const full = status === "OK" && reply.body === "full" && crypto.sha256(reply.result) === resultDigest;
  const results = full ? decoded(() => decodeResults(reply.result)) : [];
  return (index) => ({ replica, status, digest, result: isRejection(results) ? null : (results[index] ?? null) });
}
