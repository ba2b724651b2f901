/**
 * Records in a cluster file what the first state takes from the snapshot (docs/internals/snapshot-format.md,
 * "Founding"). The mark takes the place of the root, which the file's hash fixes anyway. So a client need not know it,
 * and a replica that does not know it refuses the snapshot instead of computing another state.
 */
import { fromHex, hex, utf8 } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ClusterOrigin } from "../../protocol/membership/cluster.ts";

/**
 * Besides the permanent keys: the encryption requirement, the limits of the history, and the keys with a lease. With
 * "orphans", the keys of locks that have no lease are created anew.
 */
const KEPT = ["encryption", "history", "leases", "orphans"] as const;
export type Kept = (typeof KEPT)[number];

type Marked = Pick<ClusterOrigin, "root" | "snapshot">;

/** The `root` of an origin that keeps these. */
export function markedRoot(crypto: Crypto, { root, snapshot }: Marked, keeps: readonly Kept[]): string {
  if (keeps.length === 0) return root;
  const writer = new Writer(128).bytes(utf8("quorate/kept/1")).raw(fromHex(snapshot));
  for (const kept of KEPT) if (keeps.includes(kept)) writer.bytes(utf8(kept));
  return hex(crypto.sha256(writer.view()));
}

export function keptBy(crypto: Crypto, origin: Marked | null): Kept[] {
  if (!origin) return [];
  for (let bits = 1; bits < 1 << KEPT.length; bits++) {
    const keeps = KEPT.filter((_, at) => bits & (1 << at));
    if (markedRoot(crypto, origin, keeps) === origin.root) return keeps;
  }
  return [];
}
