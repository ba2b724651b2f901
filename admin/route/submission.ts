/** How a client proposes a joint write, which it does not approve (protocol section 11, "Proposals of clients"). */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import { quotedBytes } from "../../client/base/text.ts";
import { hex, sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { type Ballot, castSubmission, withinQuota } from "../../protocol/governance/ballot.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type Proposer, proposerWith, staysUnder } from "../../protocol/governance/proposers.ts";
import { administers } from "../../protocol/ordering/view.ts";
import { wireRangeOf } from "../../protocol/store/key-ranges.ts";
import { isOpen, WAITING } from "../ballots/progress.ts";
import type { ProposalInfo } from "../ballots/proposal-info.ts";
import { Survey } from "../ballots/survey.ts";
import type { Tally } from "../ballots/tally.ts";
import { rangeOf } from "../review/after-steps.ts";
import { idOf, operationsIn } from "../review/present.ts";
import { reviewOf } from "../review/review.ts";
import { SHORT_ID_DIGITS } from "../review/rivals.ts";
import { type AdministratorKey, signWith } from "../signers/signer.ts";
import { consent, proposalOf } from "./draft.ts";
import { jointStep } from "./joint-steps.ts";
import type { ChangeSource, Route, SignOptions } from "./route.ts";
import type { ProposedChange } from "./steps.ts";

export interface OwnProposer extends Proposer {
  readonly key: AdministratorKey;
}

/** Null unless the route's only key is that of a client that may propose. */
export async function ownProposer({ voters, view, parts }: Route, wait: WaitOptions): Promise<OwnProposer | null> {
  const [key] = voters;
  if (!key || voters.length > 1 || administers(view, key.signKey)) return null;
  const proposer = proposerWith(await parts.reads.proposers(wait), key.signKey);
  return proposer ? { ...proposer, key } : null;
}

/** With `reuses`, an open proposal of this client for the same write is returned. @throws QuorateError */
export async function submit(
  route: Route,
  client: OwnProposer,
  source: ChangeSource,
  options: SignOptions & WaitOptions & { readonly reuses?: boolean | undefined },
): Promise<ProposalInfo> {
  const { parts, session } = route;
  const survey = await Survey.take(parts, options);
  const change = typeof source === "function" ? await source(route.view) : source;
  const step = await stepOf(route, client, change, options);
  const isWanted = (tally: Tally): boolean => tally.withdrawals.length === 0 && isOpen(survey.stateOf(tally));
  const own = survey.tallies.flatMap((tally) =>
    tally.submissions
      .filter(({ administrator }) => sameBytes(administrator, client.signKey))
      .map((ballot) => ({ tally, ballot })),
  );
  const same = own.find(
    ({ tally }) => isWanted(tally) && tally.proposal.steps.some(({ body }) => sameBytes(body, step.body)),
  );
  if (same && options.reuses) return survey.infoOf(same.tally);

  const proposal = proposalOf([step], { nowMs: session.clusterMs, highest: survey.highest }, options);
  const review = reviewOf(proposal, { ...survey.reviewContext({ rivals: false }), isOverview: true });
  await consent({ proposal, review, view: route.view }, options);
  const by = { cluster: route.view.cluster, nowMs: session.clusterMs };
  const ballot = await signWith(
    parts.crypto,
    [client.key],
    ([administrator]) => castSubmission(parts.crypto, proposal, { ...by, administrator }),
    options,
  );
  const kept = new Set<Ballot>(withinQuota([ballot, ...own.map((each) => each.ballot)], by.nowMs));
  const evicted = own.find((each) => !kept.has(each.ballot) && isWanted(each.tally));
  if (evicted) throw tooMany(evicted.tally);
  await parts.box.post([ballot], options);
  const tally = parts.tallies.verified(route.view, [ballot]) as Tally;
  const signer = { key: hex(client.id), name: survey.names.get(hex(client.id)) ?? null, castMs: ballot.castMs };
  return { ...survey.infoOf(tally, { steps: [WAITING], rivals: false }), client: signer };
}

/** Like an administrator's, the write compares the keys that it changes. @throws QuorateError NOT_PERMITTED */
async function stepOf(
  { parts }: Route,
  { prefixes }: Proposer,
  change: ProposedChange,
  wait: WaitOptions,
): Promise<Step> {
  const plain = change.type === "write" ? jointStep(change) : null;
  if (change.type !== "write" || !plain || !staysUnder(prefixes, { steps: [plain] })) {
    const where = prefixes.map((prefix) => quotedBytes(prefix)).join(", ");
    const message = `this client may propose only writes of keys under ${where}; nothing was proposed`;
    throw new QuorateError("NOT_PERMITTED", message, { reason: "OUTSIDE_PREFIXES" });
  }
  if (change.compare === false) return plain;
  const written = operationsIn(plain).map(rangeOf);
  const page = await parts.reads.present({ ranges: written.map(wireRangeOf), clients: [] }, wait);
  const found = new Map(written.map((range, at) => [idOf(range), page.ranges[at]]));
  return jointStep(change, { of: (range) => found.get(idOf(range)), rulePrefixes: [] });
}

function tooMany({ id }: Tally): QuorateError {
  const todo = `have it approved, or run: kv proposal withdraw ${hex(id).slice(0, SHORT_ID_DIGITS)}`;
  const message = `this client has so many proposals that a new one would push out one that is still open; ${todo}`;
  return new QuorateError("REFUSED", message, { reason: "PROPOSALS_FULL" });
}
