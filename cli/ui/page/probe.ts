/**
 * Measures how long the cluster needs to answer this page, and compares the replies of the replicas. The questions do not depend on the
 * data and change nothing, so all correct replicas give the same answer.
 */
import type { Kv, ReplicaReply } from "../../../client/browser.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import type { Reply } from "./evidence.ts";

const QUESTION = encodeStoreCommand({ type: "noop", payload: new Uint8Array(), replyBytes: 8 });
const ANSWER_MS_MAX = 4_000;
/** After a quorum has answered, the page waits this long for the replies of slower replicas. */
const LATE_REPLIES_MS = 50;

export interface Measured {
  /** The time until a quorum has answered, in milliseconds. Null if there was no answer. */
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
  // The page compares the results of the replicas, not the digests of their replies, because such a digest also covers other commands that
  // were sent together with this one.
  const onReply = ({ replica, status, result }: ReplicaReply): void => {
    if (status === "OK" && result && !replies.has(replica)) replies.set(replica, { replica, answer: hex(result) });
  };
  const readMs = await timeOf(() => service.invokeUnordered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  const writeMs = await timeOf(() => service.invokeOrdered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  await new Promise((resolve) => setTimeout(resolve, LATE_REPLIES_MS));
  return { readMs, writeMs, replies: [...replies.values()] };
}
