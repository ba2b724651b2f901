/**
 * Verifies the snapshot for a new cluster. A file that current members have not signed must be accepted explicitly,
 * because the new cluster will vouch for its content permanently.
 */

import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { bytesOf, type Digest, fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { isQueued } from "../../protocol/store/lock-queue.ts";
import { isOrphan } from "../../server/snapshot/restored-leases.ts";
import type { SnapshotContents, SnapshotSummary, VerifiedSnapshot } from "../../server/snapshot/verify.ts";
import { CommandExit, EXIT } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { ACCEPT_FORMER, damagedViewsText, doubtAbout } from "./text.ts";
import { type KnownViews, knownViews, withVerified } from "./verified.ts";

export interface Accepted {
  readonly unproven?: true | undefined;
  readonly formerView?: true | undefined;
  readonly stale?: true | undefined;
  readonly leasedKeys?: "skip" | undefined;
}

export interface Foundable {
  readonly summary: SnapshotSummary;
  readonly contents: Omit<SnapshotContents, "keys">;
  readonly known: KnownViews | null;
  /** Whether the new cluster begins with keys that have a lease. */
  readonly keepsLeases: boolean;
  /** Whether the snapshot has keys of locks without a lease, which the new cluster creates anew. */
  readonly hasOrphans: boolean;
  /** What becomes of the keys with a lease, in sentences. */
  readonly leaseNotes: readonly string[];
  /** Those of the `prefixes` under which the snapshot has a key. */
  readonly usedPrefixes: ReadonlySet<string>;
}

interface Source {
  /** The name in messages. */
  readonly file: string;
  readonly path: string;
  /** The snapshot's cluster, if the user named it. */
  readonly old: ClusterChoice | null;
  readonly prefixes?: readonly string[];
}

/** @throws CommandExit (refused); QuorateError SNAPSHOT_INVALID */
export async function foundable(
  io: Io,
  { file, path, old, prefixes = [] }: Source,
  { unproven, formerView, stale, leasedKeys }: Accepted,
): Promise<Foundable> {
  const known = old && (await knownViews(old));
  const refused = (why: string): CommandExit => new CommandExit(EXIT.REFUSED, why);
  if (file.endsWith(".unconfirmed") && !stale) {
    const todo = "if no backup and no survivor in kv status has a higher revision, add --stale";
    throw refused(`no quorum confirmed that ${file} is recent, so acknowledged writes may be missing; ${todo}`);
  }
  if (known?.damaged && !formerView) throw refused(`${damagedViewsText(known)}; or accept the risk with --former-view`);
  const { summary, contents, leased, usedPrefixes } = await withVerified(io, { file: path, known }, (snapshot) => ({
    ...snapshot,
    usedPrefixes: new Set(prefixes.filter((prefix) => Iterator.from(snapshot.contents.keys(prefix)).some(() => true))),
    leased: leasedKeysOf(snapshot, { skips: leasedKeys === "skip" }),
  }));
  const { standing, signedBy } = summary;
  const doubt = doubtAbout(file, summary);
  if (standing === "unproven" && !unproven) {
    throw refused(
      `${doubt}; compare its contents (kv snapshot dump) with your last backup, and if you trust the file, add --unproven`,
    );
  }
  if (standing === "former" && !formerView) {
    throw refused(`${doubt}; ${ACCEPT_FORMER}`);
  }
  if (standing === "unproven" && !signedBy.every(({ present }) => present) && !formerView) {
    throw refused(
      `${file} is signed by a key that the cluster has replaced; if you trust it anyway, add --former-view`,
    );
  }
  return { summary, contents, known, usedPrefixes, ...leased };
}

function leasedKeysOf(
  { summary, contents }: VerifiedSnapshot,
  { skips }: { readonly skips: boolean },
): Pick<Foundable, "keepsLeases" | "hasOrphans" | "leaseNotes"> {
  const cluster = latin1(fromHex(summary.clusterFile.clusterId)) as Digest;
  const [ofLocks, orphans, others] = [new NamedKeys(), new NamedKeys(), new NamedKeys()];
  for (const [key, { lease }] of contents.keys()) {
    if (isOrphan(cluster, key, lease)) orphans.add(bytesOf(key));
    if (lease !== "") (isQueued(cluster, key, lease) ? ofLocks : others).add(bytesOf(key));
  }
  const leaseNotes: string[] = [];
  if (others.count > 0) {
    const kept = `keeps ${others} with a TTL or lease; each TTL starts again when the cluster starts`;
    leaseNotes.push(`the restore ${skips ? `leaves out ${others} with a TTL or lease` : kept}`);
  }
  if (ofLocks.count > 0)
    leaseNotes.push(`the restore leaves out ${ofLocks} of locks and elections, or named like them`);
  if (orphans.count > 0)
    leaseNotes.push(`the restore gives new revisions to ${orphans} without a lease, but named like the key of a lock`);
  return { keepsLeases: others.count > 0 && !skips, hasOrphans: orphans.count > 0, leaseNotes };
}
