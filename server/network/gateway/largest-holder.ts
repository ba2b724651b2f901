/** Chooses the connection to close when a budget that all clients share is exceeded (protocol section 8). */
import type { Digest } from "../../../protocol/base/bytes.ts";

/** Sums by account first, or one account's many slow connections would displace another's large reply. */
export function largestHolder<One extends { readonly account: Digest }>(
  held: ReadonlyMap<One, number>,
): One | undefined {
  const byAccount = new Map<Digest, number>();
  for (const [{ account }, bytes] of held) byAccount.set(account, (byAccount.get(account) ?? 0) + bytes);
  let largest: { holder: One; bytes: number; accountBytes: number } | undefined;
  for (const [holder, bytes] of held) {
    const accountBytes = byAccount.get(holder.account) ?? 0;
    if (!largest || (accountBytes - largest.accountBytes || bytes - largest.bytes) > 0)
      largest = { holder, bytes, accountBytes };
  }
  return largest?.holder;
}
