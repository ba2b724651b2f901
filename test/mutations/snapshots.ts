/** Planted bugs in the standing and the salvage of snapshots (docs/internals/snapshot-format.md). */
import type { Change, Mutation } from "./mutation.ts";

const STANDING = "server/snapshot/standing.ts";
const SURVIVOR = "server/process/survivor.ts";
const VERIFY = "server/snapshot/verify.ts";

function bug(test: "standing" | "salvage", name: string, rule: string, ...changes: Change[]): Mutation {
  return { name, rule: `6: ${rule}`, changes, suite: "unit", tests: [`test/unit/cli/snapshot/${test}.test.ts`] };
}

export const SNAPSHOT_BUGS: readonly Mutation[] = [
  bug("standing", "current-by-ids", "present keys make a snapshot current, not the ids of present members", {
    file: STANDING,
    find: " && sameBytes(then.signKey, now.signKey)",
    replace: "",
  }),
  bug("standing", "snapshot-after-last-instance", "a snapshot ends at the last instance of its view at the latest", {
    file: STANDING,
    find: "position.instance <= end.instance && ",
    replace: "",
  }),
  bug("standing", "snapshot-after-end-time", "a snapshot is not dated after the end of its view", {
    file: STANDING,
    find: " && position.timestampMs <= endMs",
    replace: "",
  }),
  bug("standing", "snapshot-with-own-views", "the view links of a snapshot are the known ones", {
    file: STANDING,
    find: "if (knownLink && decidedBy(",
    replace: "if (false && decidedBy(",
  }),
  bug("standing", "current-with-former-log", "the log of a current snapshot is proven by present keys", {
    file: STANDING,
    find: "if (certificate === null) return true;",
    replace: "return true;",
  }),
  bug("standing", "former-votes-in-later-view", "a vote counts with the key that made it", {
    file: STANDING,
    find: "chain.of(certificate.view) as View",
    replace: "chain.at(certificate.instance)",
  }),
  bug("salvage", "uncertified-log-proven", "only the certified log is appended to a snapshot, and believed in it", {
    file: "server/snapshot/history-proof.ts",
    find: "const view = chain.genesis;",
    replace: "const view = chain.genesis; if (view) return segmentOf(crypto, view, history).batches;",
  }),
  bug("salvage", "salvaged-file-proven", "a file with one replica's signature is unproven", {
    file: VERIFY,
    find: 'return { standing: "unproven", holders',
    replace: 'return { standing: "current", holders',
  }),
  bug("salvage", "salvage-source-unchecked", "an unproven file is signed by the replica that it names", {
    file: VERIFY,
    find: "member && crypto.verify(member.signKey, salvageStatement(view, root), signature)",
    replace: "member",
  }),
  bug("salvage", "salvage-of-false-accept", "an undecided batch is salvaged only with a valid certificate", {
    file: SURVIVOR,
    find: " || !isValid(this.chain, newest.certificate)",
    replace: "",
  }),
  bug("salvage", "salvage-opens-original", "salvage never changes the survivor's data", {
    file: SURVIVOR,
    find: "openStorage({ directory: folder,",
    replace: "openStorage({ directory: dataDir,",
  }),
];
