/** What a faulty member tells clients instead of the truth. */
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { encodeProgress, encodeRequestState } from "../../../protocol/gateway/large-requests.ts";
import type { Tactic } from "../byzantine/tactic.ts";
import { type Answerer, falseCollected, falseHints, falseReplies } from "../byzantine/tactics-answers.ts";

/** Asks for patience: it has the request, batches are moving, and every reply is BUSY. */
function stall({ guild }: Answerer, { grants }: { readonly grants: boolean }): Tactic {
  const busy = { status: "BUSY", result: EMPTY, resultDigest: guild.crypto.sha256(EMPTY), body: "full" } as const;
  return {
    answer(answer) {
      const frame = decodeGatewayFrame(answer.frame);
      if (isRejection(frame)) return null;
      const instead = (lie: Uint8Array) => [{ ...answer, frame: lie }];
      if (frame.type === "GRANT") return grants ? null : [];
      if (frame.type === "REQUEST_STATE") return instead(encodeRequestState(frame.sequence, "unwanted"));
      if (frame.type === "REPLY") return instead(answer.authentic({ ...frame, ...busy }));
      if (frame.type === "COLLECTED_REPLY") return [];
      if (frame.type !== "PROGRESS") return null;
      const place = grants ? "held" : "queued";
      return instead(encodeProgress({ sequence: frame.sequence, place, movedMsAgo: 0, decidedMsAgo: 0 }));
    },
  };
}

export const FALSE_ANSWERS = {
  replies: falseReplies,
  collected: falseCollected,
  hints: falseHints,
  holding: (answerer) => stall(answerer, { grants: true }),
  queueing: (answerer) => stall(answerer, { grants: false }),
} as const satisfies Record<string, (answerer: Answerer) => Tactic>;

export type FalseAnswers = keyof typeof FALSE_ANSWERS;
