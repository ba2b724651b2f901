/**
 * Measures the cluster's latency for this page, and collects the replicas' replies for comparison. The probe is a no-op, so all correct
 * replicas return the same result.
 */
import type { Kv, ReplicaReply } from "../../../client/browser.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import type { Reply } from "./evidence.ts";

const QUESTION = encodeStoreCommand({ type: "noop", payload: new Uint8Array(), replyBytes: 8 });
const ANSWER_MS_MAX = 4_000;
/** How long to wait for slower replicas after the quorum. */
const LATE_REPLIES_MS = 50;

export interface Measured {
  /** Time until a quorum replied; null if none did. */
  readonly readMs: number | null;
  readonly writeMs: number | null;
  /** The first reply of each replica. */
  readonly replies: readonly Reply[];
}

async function timeOf(ask: () => Promise<unknown>): Promise<number | null> {
  const since = performance.now();
  try {
    await ask();
    return performance.now() - since;
  } catch {
    return null;
  }
}

export async function measure({ service }: Kv<Uint8Array>): Promise<Measured> {
  const replies = new Map<number, Reply>();
  // Results are compared, not the replies' digests, which also cover other commands of the same request.
  const onReply = ({ replica, status, result }: ReplicaReply): void => {
    if (status === "OK" && result && !replies.has(replica)) replies.set(replica, { replica, answer: hex(result) });
  };
  const readMs = await timeOf(() => service.invokeUnordered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  const writeMs = await timeOf(() => service.invokeOrdered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  await new Promise((resolve) => setTimeout(resolve, LATE_REPLIES_MS));
  return { readMs, writeMs, replies: [...replies.values()] };
}
