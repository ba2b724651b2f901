/**
 * The clients that may propose, and what they may propose (protocol section 11, "Proposals of clients"). Replicas,
 * readers and the client itself all judge by these functions.
 */
import { latin1, sameBytes } from "../base/bytes.ts";
import { bytes, type Infer, list, record } from "../base/codec.ts";
import { decoded, isRejection } from "../base/errors.ts";
import { ADMINISTRATORS_MAX, PROPOSER_PREFIX_BYTES_MAX, PROPOSER_PREFIXES_MAX, PROPOSERS_MAX } from "../base/limits.ts";
import { covers, type KeyRange, overlaps, rangeOfKey, rangeOfPrefix } from "../store/key-ranges.ts";
import { type BallotHead, isVote } from "./ballot.ts";
import { decodeJointWrite } from "./joint-write.ts";
import type { Proposal } from "./proposal.ts";
import { read } from "./reads.ts";
import { RESERVED_PREFIX } from "./rules.ts";

export const ALL_PROPOSERS_MAX = ADMINISTRATORS_MAX * PROPOSERS_MAX;

const key = bytes({ min: 32, max: 32 });
const proposer = record({
  id: key,
  signKey: key,
  /** Those in force, in canonical form. */
  prefixes: list(bytes({ max: PROPOSER_PREFIX_BYTES_MAX }), { max: PROPOSER_PREFIXES_MAX }),
});
export type Proposer = Infer<typeof proposer>;

/** A client that may not read every key gets only its own entry, if it has one. */
export const PROPOSERS_READ = read("proposers", record({}), list(proposer, { max: ALL_PROPOSERS_MAX }));

export function proposerWith(proposers: readonly Proposer[], signKey: Uint8Array): Proposer | undefined {
  return proposers.find((each) => sameBytes(each.signKey, signKey));
}

/**
 * Those ballots of former proposers that outlast the right: for each proposal that one of `votes` approves, the
 * earliest submission and the earliest withdrawal. So the administrators' quotas bound them, however many keys there
 * were.
 */
export function outlasting(former: readonly BallotHead[], votes: readonly BallotHead[]): BallotHead[] {
  const subjectOf = ({ id, notAfterMs }: BallotHead): string => id + notAfterMs;
  const approved = new Set(votes.filter(({ vote }) => vote === "approve").map(subjectOf));
  const latestFirst = former
    .filter((head) => !isVote(head) && approved.has(subjectOf(head)))
    .sort((a, b) => b.castMs - a.castMs || (latin1(a.administrator) < latin1(b.administrator) ? 1 : -1));
  return [...new Map(latestFirst.map((head) => [head.vote + subjectOf(head), head])).values()];
}

/** Whether the proposal is one joint write that changes keys, and writes and compares only under the prefixes. */
export function staysUnder(prefixes: readonly Uint8Array[], { steps }: Pick<Proposal, "steps">): boolean {
  const [step] = steps;
  const write = steps.length === 1 && step?.type === "apply" ? decoded(() => decodeJointWrite(step.body)) : null;
  if (write === null || isRejection(write) || write.type !== "txn" || write.operations.length === 0) return false;
  const allowed = prefixes.map(latin1);
  const policy = rangeOfPrefix(RESERVED_PREFIX);
  return [...write.operations, ...write.conditions].every((part) => {
    const range: KeyRange =
      "key" in part ? rangeOfKey(latin1(part.key)) : { from: latin1(part.from), to: part.to && latin1(part.to) };
    return covers(allowed, range) && !overlaps(range, policy);
  });
}
