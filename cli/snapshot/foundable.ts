/**
 * Verifies the snapshot for a new cluster. A file that current members have not signed must be accepted explicitly,
 * because the new cluster will vouch for its content permanently. So must the loss of keys with a lease.
 */

import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import type { SnapshotContents } from "../../server/snapshot/contents.ts";
import type { SnapshotSummary } from "../../server/snapshot/verify.ts";
import { leasedKeysIn } from "../input/leased-keys.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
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
  /** Names the keys with a lease that the new cluster lacks, and how to add them; null if there are none. */
  readonly leftOut: string | null;
}

const ADD_LEASED =
  "to keep them, run this once the new cluster serves, and before clients write: kv snapshot dump FILE --cluster OLD | kv import - --leased-only --leased-ttl TIME";

/**
 * `file` is the name in messages. `old` is the snapshot's cluster, if the user named it.
 * @throws CommandExit (refused, usage); QuorateError SNAPSHOT_INVALID
 */
export async function foundable(
  io: Io,
  { file, path, old }: { readonly file: string; readonly path: string; readonly old: ClusterChoice | null },
  { unproven, formerView, stale, leasedKeys }: Accepted,
): Promise<Foundable> {
  const known = old && (await knownViews(old));
  const refused = (why: string): CommandExit => new CommandExit(EXIT.REFUSED, why);
  if (file.endsWith(".unconfirmed") && !stale) {
    const todo = "if no backup and no survivor in kv status has a higher revision, add --stale";
    throw refused(`no quorum confirmed that ${file} is recent, so acknowledged writes may be missing; ${todo}`);
  }
  if (known?.damaged && !formerView) throw refused(`${damagedViewsText(known)}; or accept the risk with --former-view`);
  const { summary, contents, leased } = await withVerified(io, { file: path, known }, ({ summary, contents }) => ({
    summary,
    contents,
    leased: summary.leased > 0 ? leasedKeysIn(contents) : null,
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
  const loss = leased?.count ? `the restore leaves out ${leased} with a TTL or lease` : null;
  if (loss && !leasedKeys) throw usageError(`${loss}; to accept that, add --leased-keys skip; ${ADD_LEASED}`);
  return { summary, contents, known, leftOut: loss && `${loss}; ${ADD_LEASED}` };
}
