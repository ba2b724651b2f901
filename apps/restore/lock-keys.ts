/** A lock's key is no setting, even without its lease, so exports and deploys of a configuration leave it alone. */
import { type Digest, fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { isQueued } from "../../protocol/store/lock-queue.ts";

/** `lease` is in hexadecimal, as read from the cluster. */
export function isLockKey(
  cluster: Digest,
  { key, lease }: { readonly key: Uint8Array; readonly lease?: string | undefined },
): boolean {
  return isQueued(cluster, latin1(key), latin1(fromHex(lease ?? "")));
}
