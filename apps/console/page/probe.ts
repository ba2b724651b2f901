/** Measures the cluster's latency for this page with no-ops, and notes which replicas reply. */
import type { Kv, ReplicaReply } from "../../../client/browser.ts";
import { NEVER_SENT } from "../../../client/session/newest-view.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";

const QUESTION = encodeStoreCommand({ type: "noop", payload: new Uint8Array(), replyBytes: 8 });
const ANSWER_MS_MAX = 4_000;
/** How long to wait for slower replicas after the quorum. */
const LATE_REPLIES_MS = 50;

export interface Measured {
  /** Time until a quorum replied; null if none did. */
  readonly readMs: number | null;
  readonly writeMs: number | null;
  readonly replied: ReadonlySet<number>;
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

/** Sends nothing that reaches the service, and so cannot measure reads. */
export async function measureOrdering({ service }: Kv<Uint8Array>): Promise<Measured> {
  const writeMs = await timeOf(() => service.outcome(NEVER_SENT, { timeoutMs: ANSWER_MS_MAX }));
  const connected = service.replicas().filter((state) => state.connected);
  return { readMs: null, writeMs, replied: new Set(writeMs === null ? [] : connected.map(({ replica }) => replica)) };
}

export async function measureStore({ service }: Kv<Uint8Array>): Promise<Measured> {
  const replied = new Set<number>();
  const onReply = ({ replica, status }: ReplicaReply): void => void (status === "OK" && replied.add(replica));
  const readMs = await timeOf(() => service.invokeUnordered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  const writeMs = await timeOf(() => service.invokeOrdered(QUESTION, { timeoutMs: ANSWER_MS_MAX, onReply }));
  await new Promise((resolve) => setTimeout(resolve, LATE_REPLIES_MS));
  return { readMs, writeMs, replied };
}
