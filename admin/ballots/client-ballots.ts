/** A reader's own check of the clients' ballots, because a faulty member can list any (protocol section 11). */
import { EMPTY, sameBytes } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { approvalIn, type Ballot, isVote } from "../../protocol/governance/ballot.ts";
import { type Proposer, proposerWith, staysUnder } from "../../protocol/governance/proposers.ts";
import { administers, type View } from "../../protocol/ordering/view.ts";

/**
 * Leaves out a client's submission or withdrawal unless its right covers the proposal. An earlier right cannot be
 * checked, so for a proposal with an approval it is enough that some right could have covered it.
 */
export function withinRights(
  crypto: Crypto,
  view: View,
  proposers: readonly Proposer[],
  ballots: readonly Ballot[],
): Ballot[] {
  const carriers = Map.groupBy(
    ballots.filter(({ vote }) => vote === "approve" || vote === "submit"),
    ({ id }) => id,
  );
  return ballots.filter((ballot) => {
    if (isVote(ballot) || (ballot.vote === "withdraw" && administers(view, ballot.administrator))) return true;
    const proposer = proposerWith(proposers, ballot.administrator);
    const own = carriers.get(ballot.id) ?? [];
    const hasSubmitted = own.some(({ administrator }) => sameBytes(administrator, ballot.administrator));
    const outlasts = (!proposer || hasSubmitted) && own.some(({ vote }) => vote === "approve");
    const prefixes = outlasts ? [EMPTY] : (proposer?.prefixes ?? []);
    // A withdrawal has no content, so another ballot must show what its id names.
    return (ballot.vote === "submit" ? [ballot] : own).some((carrier) => {
      const content = approvalIn(crypto, view.cluster, carrier);
      return !isRejection(content) && staysUnder(prefixes, content.proposal);
    });
  });
}
