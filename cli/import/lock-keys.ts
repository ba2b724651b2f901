/** A lock's key is no setting, even without its lease, so exports and deploys of a configuration leave it alone. */
import { type Digest, fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { isQueued } from "../../protocol/store/lock-queue.ts";
import type { KeyValue } from "../input/jsonl.ts";

/** `lease` is in hexadecimal, as read from the cluster. */
export function isLockKey(cluster: Digest, { key, lease }: Pick<KeyValue, "key" | "lease">): boolean {
  return isQueued(cluster, latin1(key), latin1(fromHex(lease ?? "")));
}
