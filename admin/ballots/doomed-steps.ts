/**
 * Finds the waiting steps that the cluster would refuse for a reason that no approval changes (protocol section 11), so
 * that nobody is asked to sign them.
 */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import { timeText } from "../../client/base/text.ts";
import type { Session } from "../../client/session/session.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { splitGrant } from "../../protocol/governance/party-access.ts";
import { type Proposal, statementsOf } from "../../protocol/governance/proposal.ts";
import { PRESENT_KEYS_MAX } from "../../protocol/governance/reads.ts";
import { bars } from "../../protocol/governance/record.ts";
import type { Statement } from "../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../protocol/ordering/grants.ts";
import { wireRangeOf } from "../../protocol/store/key-ranges.ts";
import type { Comparison } from "../../protocol/store/store-commands.ts";
import type { GovernanceReads } from "../reads/reads.ts";
import { readRemovals } from "../reads/removals.ts";
import { accessChangeOf, grantedParties, revokedParties } from "../review/access.ts";
import { rangeOf } from "../review/after-steps.ts";
import { someKeyText } from "../review/effects/phrases.ts";
import { idOf, jointWriteIn, listOutdated } from "../review/present.ts";
import { voided } from "./progress.ts";
import type { StepInfo } from "./proposal-info.ts";

interface Sources {
  readonly crypto: Crypto;
  readonly reads: GovernanceReads;
  readonly session: Pick<Session, "chain" | "clusterMs">;
}

/** Why the cluster would refuse the statement, or null. */
type Judge = (statement: Statement) => string | null;

/** Returns a function that marks such steps of the proposal at an index as void; null if there are none. */
export async function readDoom(
  sources: Sources,
  {
    proposals,
    steps,
    level,
  }: { proposals: readonly Proposal[]; steps: readonly (readonly StepInfo[])[]; level: number },
  wait: WaitOptions,
): Promise<((infos: readonly StepInfo[], index: number) => StepInfo[]) | null> {
  const all = proposals.map(statementsOf);
  const waiting = all
    .flatMap((own, index) => own.filter((_, at) => steps[index]?.[at]?.state === "waiting"))
    .filter(({ notAfterMs }) => notAfterMs >= sources.session.clusterMs);
  const siblings = new Map(all.flatMap((own) => own.map((statement) => [statement, own])));
  const [ofWrite, ofGrant] = await Promise.all([
    judgeWrites(sources, waiting, wait),
    judgeGrants(sources, { statements: waiting, siblings, level }, wait),
  ]);
  const reasons = new Map(waiting.map((statement) => [statement, ofWrite(statement) ?? ofGrant(statement)]));
  if (reasons.values().every((reason) => reason === null)) return null;
  return (infos, index) =>
    infos.map((info, at) => {
      const reason = reasons.get(all[index]?.[at] as Statement);
      return reason && info.state === "waiting" ? voided(reason) : info;
    });
}

function conditionsIn(statement: Statement): readonly Comparison[] {
  const write = jointWriteIn(statement);
  return write?.type === "txn" ? write.conditions : [];
}

async function judgeWrites({ reads }: Sources, statements: readonly Statement[], wait: WaitOptions): Promise<Judge> {
  const compared = statements.flatMap(conditionsIn).map(rangeOf);
  const ranges = [...new Map(compared.map((range) => [idOf(range), range])).values()].slice(0, PRESENT_KEYS_MAX);
  if (ranges.length === 0) return () => null;
  const page = await reads.present({ ranges: ranges.map(wireRangeOf), clients: [] }, wait);
  const found = new Map(ranges.map((range, at) => [idOf(range), page.ranges[at]]));
  return (statement) => {
    const [outdated] = listOutdated(conditionsIn(statement), { of: (range) => found.get(idOf(range)) });
    return outdated ? `it is outdated by a later change of ${someKeyText(outdated)}` : null;
  };
}

interface Waiting {
  readonly statements: readonly Statement[];
  /** All steps of each statement's proposal. */
  readonly siblings: ReadonlyMap<Statement, readonly Statement[]>;
  readonly level: number;
}

async function judgeGrants(
  { crypto, reads, session }: Sources,
  { statements, siblings, level }: Waiting,
  wait: WaitOptions,
): Promise<Judge> {
  const numbers = statements.flatMap(({ type, number }) => (type === "grant" ? number : []));
  if (numbers.length === 0) return () => null;
  const { chain, clusterMs } = session;
  const ageMs = clusterMs - Math.min(...numbers) / 1_000;
  const names = await reads.names(wait);
  const granted = grantedParties(crypto, statements, names);
  const removals = await readRemovals(reads, { view: chain.newest, names, level, chain, ageMs, granted }, wait);
  return (statement) => {
    const grant = accessChangeOf(crypto, statement);
    if (grant?.type !== "grant") return null;
    const { expiresMs } = decodeGrant(splitGrant(statement.body).grant);
    if (expiresMs !== 0 && expiresMs <= session.clusterMs) return `its rights expired at ${timeText(expiresMs)}`;
    // A change of parties gives its party a seat, and a replacement exempts its new client, before the GRANT.
    const own = siblings.get(statement) ?? [];
    const isBarred = (party: string): boolean => {
      const removal = revokedParties(own).includes(party) ? undefined : removals.get(party);
      if (removal?.isGone && !own.some(({ type }) => type === "reconfigure")) return true;
      return bars(removal, latin1(fromHex(grant.key)), statement.number);
    };
    const party = grantedParties(crypto, [statement], names).find(isBarred);
    return party ? `${party} has no seat since its removal, or was replaced after this was made` : null;
  };
}
