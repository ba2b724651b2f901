/** Planted bugs in evidence from votes (protocol section 12). */
import type { Mutation } from "./mutation.ts";

type Place = readonly [file: string, tests: string];

const WATCH: Place = ["server/consensus/ordering/equivocations.ts", "consensus/ordering/equivocations"];
const CHECKER: Place = ["protocol/proofs/vote-evidence.ts", "protocol/proofs/vote-evidence"];
const FILES: Place = ["server/health/evidence-files.ts", "health/evidence-files"];

function bug(name: string, rule: string, [file, tests]: Place, find: string, replace: string): Mutation {
  const changes = [{ file, find, replace }];
  return { name, rule: `12: ${rule}`, changes, suite: "unit", tests: [`test/unit/${tests}.test.ts`] };
}

export const EVIDENCE_BUGS: readonly Mutation[] = [
  bug(
    "unverified-second-write-as-evidence",
    "both WRITEs are verified",
    WATCH,
    "if (!this.#isSigned(from, voter, write)) return;",
    "",
  ),
  bug(
    "unverified-first-write-as-evidence",
    "both WRITEs are verified",
    WATCH,
    "voter.verified !== kept && ",
    "false && ",
  ),
  bug(
    "false-write-hides-later-ones",
    "a first WRITE with a false signature gives way",
    WATCH,
    "voter.kept[slot] = write;\n      voter.verified = write;",
    "",
  ),
  bug(
    "writes-of-two-instances-as-evidence",
    "evidence is about one ballot",
    WATCH,
    "kept?.instance !== write.instance ||",
    "kept === undefined ||",
  ),
  bug(
    "writes-of-two-regencies-as-evidence",
    "evidence is about one ballot",
    WATCH,
    " || kept.regency !== write.regency",
    "",
  ),
  bug(
    "false-writes-verified-without-end",
    "a liar causes a bounded number of verifications",
    WATCH,
    "return voter.checksLeft >= 2;",
    "return true;",
  ),
  bug(
    "one-vote-twice-names-its-signer",
    "the votes in a file differ",
    CHECKER,
    "writes[0].digest === writes[1].digest",
    "false",
  ),
  bug(
    "checker-verifies-one-vote",
    "the checker verifies both signatures",
    CHECKER,
    "{ digest, signature } of writes)",
    "{ digest, signature } of writes.slice(1))",
  ),
  bug(
    "shared-key-names-a-member",
    "a key that two members share names nobody",
    CHECKER,
    "view.members.filter(hasKey).length > 1",
    "false",
  ),
  bug(
    "former-key-counts-as-current",
    "the checker says that a key was given up",
    CHECKER,
    "current: hasKey(memberOf(chain.newest, replica))",
    "current: true",
  ),
  bug(
    "unwritten-evidence-is-dropped",
    "evidence that cannot be written waits in memory",
    FILES,
    "unwritten.cause = cause;",
    "this.#unwritten.delete(name);",
  ),
];
