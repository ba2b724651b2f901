/** Reads what a proposal would replace. None of it is signed, and it may change before the proposal is executed. */

import type { CallOptions } from "../../client/base/kv-types.ts";
import { credibleMaximum } from "../../client/requests/quorum.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { JointOperation } from "../../protocol/governance/joint-write.ts";
import { PROPOSAL_AHEAD_MS_MAX, PROPOSAL_VALID_MS_MAX, type Step } from "../../protocol/governance/proposal.ts";
import { isPolicyKey, RULE_PREFIX, type StoredRule } from "../../protocol/governance/rules.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { type KeyRange, overlaps, rangeOfKey, rangeOfPrefix, wireRangeOf } from "../../protocol/store/key-ranges.ts";
import { numberedKey } from "../../protocol/store/numbered-keys.ts";
import { grantedParties, namedClientsIn } from "../review/access.ts";
import type { AccessState } from "../review/access-state.ts";
import { rangeOf, transitionOf } from "../review/after-steps.ts";
import type { ClusterUsage } from "../review/consequences.ts";
import { contextRanges } from "../review/deploys.ts";
import type { PresentHistory } from "../review/effects/history.ts";
import { rangesOfOwners } from "../review/effects/owners.ts";
import {
  comparedRangesIn,
  concernsAccess,
  concernsHistory,
  concernsUsage,
  idOf,
  jointWriteIn,
  namesOfPuts,
  operationsIn,
  type Present,
  rangesIn,
} from "../review/present.ts";
import { type AbsenceSources, STATUS, statusIn, statusRequestOf } from "./absence.ts";
import type { GovernanceReads } from "./reads.ts";
import { readRemovals } from "./removals.ts";
import { median } from "./settling.ts";

export type PresentSources = UsageSources & {
  readonly crypto: Crypto;
  readonly reads: Pick<GovernanceReads, "access" | "log" | "present">;
};

/** Turns a failed read into null, unless the caller aborted it. */
export function asUnknown(error: unknown): null {
  if (error instanceof QuorateError && error.code !== "ABORTED") return null;
  throw error;
}

interface Question extends Pick<AccessState, "level" | "names"> {
  readonly steps: readonly Step[];
  /** How long ago the steps were made; 0 by default. */
  readonly ageMs?: number;
}

/** Undefined if no step concerns keys, clients or the history. */
export async function readPresent(
  sources: PresentSources,
  { steps, level, names, ageMs = 0 }: Question,
  wait: CallOptions,
): Promise<Present | undefined> {
  if (!steps.some(concernsAccess) && !steps.some(concernsHistory)) return undefined;
  const { crypto, reads } = sources;
  const access = await reads.access(wait, names);
  const transition = transitionOf(crypto, access.state, steps);
  const operations = steps.flatMap(operationsIn);
  const moving = rangesOfOwners(transition);
  const written = [...rangesIn(operations), ...namesOfPuts(operations, transition.after.rules)];
  // The ranges share one limit, so those that a comparison needs come first, and none is read twice.
  const ranges = [
    ...new Map(
      [...written, ...steps.flatMap(comparedRangesIn), ...moving].map((range) => [idOf(range), range]),
    ).values(),
  ];
  const named = namedClientsIn(crypto, steps);
  const asked = ranges.map(wireRangeOf);
  const isNeeded = level >= SINCE.rules && ranges.length + named.length > 0;
  const mayRevoke = steps.some(({ type }) => type === "name") && access.clients.some(({ id }) => named.includes(id));
  const granted = access.open
    ? []
    : namedClientsIn(
        crypto,
        steps.filter(({ type }) => type === "grant"),
      );
  const addsClient = granted.some((key) => !access.clients.some(({ id, state }) => id === key && state !== "revoked"));
  const mayBeBarred = mayRevoke || granted.length > 0;
  const barred = {
    chain: sources.known().chain,
    ageMs: mayRevoke ? PROPOSAL_VALID_MS_MAX : ageMs,
    granted: grantedParties(crypto, steps, names),
  };
  const [page, usage, history, log, removals, maxClients] = await Promise.all([
    isNeeded ? reads.present({ ranges: asked, clients: named.map(fromHex) }, wait) : null,
    concernsUsage(steps, level) ? readUsage(sources, named, wait).catch(asUnknown) : undefined,
    steps.some(concernsHistory) ? readHistory(sources) : undefined,
    steps.some(concernsHistory)
      ? reads.log({ ...wait, limit: Number.MAX_SAFE_INTEGER }, ageMs + PROPOSAL_AHEAD_MS_MAX)
      : undefined,
    mayBeBarred ? readRemovals(reads, { ...transition.after, ...barred }, wait) : undefined,
    addsClient ? readClientLimit(sources) : undefined,
  ]);
  const found = new Map(ranges.map((range, at) => [idOf(range), page?.ranges[at]]));
  const of: Present["of"] = (range) => found.get(idOf(range));
  // Which other keys a deploy retypes follows from the old keys of types, so they take a second read.
  const context = steps.flatMap((step) => contextRanges(jointWriteIn(step), { of })).filter((range) => !of(range));
  if (page && steps.length === 1 && context.length > 0) {
    const more = await reads.present({ ranges: context.map(wireRangeOf), clients: [] }, wait).catch(asUnknown);
    for (const [at, range] of context.entries()) found.set(idOf(range), more?.ranges[at]);
  }
  return {
    ...access,
    usage,
    history,
    maxClients,
    removals,
    retentionSetMs: log?.entries.find(
      ({ statement, result }) => statement.type === "history" && result.type === "executed",
    )?.timestampMs,
    rulePrefixes: page?.rules.map(latin1) ?? [],
    unorderedPrefixes: page ? await readUnordered(sources, operations, transition.after.rules, wait) : [],
    of,
    keysOf: (client) => page?.keysOfClients[named.indexOf(client)] ?? 0,
  };
}

/** More revisions than a cluster makes between two reads. A put may change an entry that was appended meanwhile. */
const REVISIONS_AHEAD = 2 ** 20;

async function readUnordered(
  sources: PresentSources,
  operations: readonly JointOperation[],
  rules: readonly StoredRule[],
  wait: CallOptions,
): Promise<string[]> {
  const keys = operations.filter(({ type }) => type === "put").map((each) => rangeOf(each).from);
  const isWritten = (prefix: string): boolean =>
    keys.some((key) => key === RULE_PREFIX + prefix || key.startsWith(prefix));
  const prefixes = rules.flatMap(({ prefix, variant }) =>
    variant === "numbered" && isWritten(prefix) ? [prefix] : [],
  );
  const history = prefixes.length > 0 ? await readHistory(sources) : null;
  if (!history) return [];
  const after = (prefix: string, revisions: number): KeyRange => ({
    ...rangeOfPrefix(prefix),
    from: numberedKey(prefix, { revision: history.revision + revisions, position: 0 }),
  });
  const later = prefixes.map((prefix) => after(prefix, 1));
  const page = await sources.reads.present({ ranges: later.map(wireRangeOf), clients: [] }, wait);
  return prefixes.filter((prefix, at) => {
    const [range, found] = [later[at] as KeyRange, page.ranges[at]];
    if (keys.some((key) => !isPolicyKey(key) && overlaps(after(prefix, REVISIONS_AHEAD), rangeOfKey(key)))) return true;
    const isCleared = operations.some((each) => each.type !== "put" && overlaps(range, rangeOf(each)));
    // A newer key may be an entry that was appended between the two reads.
    return !isCleared && !!found?.writers.length && found.modRevision <= history.revision;
  });
}

type StatusSources = Pick<AbsenceSources, "members" | "known" | "statusTimeoutMs">;

export interface UsageSources extends StatusSources {
  readonly reads: Pick<GovernanceReads, "usage">;
}

/**
 * `clients` are the ids, in hex, of the clients that the steps rename.
 * @throws QuorateError the errors of `equalAnswer`
 */
export async function readUsage(
  sources: Pick<UsageSources, "reads">,
  clients: readonly string[],
  wait: CallOptions,
): Promise<ClusterUsage> {
  const page = await sources.reads.usage({ clients: [...new Set(clients)].map(fromHex) }, wait);
  return { ...page, quotas: new Map(page.quotas.map(({ party, bytes }) => [party, bytes])) };
}

/** Null if fewer than a quorum report it. */
export async function readHistory(sources: StatusSources): Promise<PresentHistory | null> {
  const view = reachedView(sources.known());
  const request = statusRequestOf(sources);
  const statuses = await Promise.all(
    view.members.map(async (member) => statusIn(await sources.members.ask(member, request))),
  );
  const all = statuses.flatMap((status) => (status?.history ? [{ revision: status.revision, ...status.history }] : []));
  if (all.length < view.quorum) return null;
  const revisions = all.map(({ revision }) => Number(revision));
  const limit = (name: keyof Retention): number => median(all.map(({ most }) => most[name]));
  return {
    revision: credibleMaximum(view, revisions),
    oldest: median(all.map(({ oldest }) => Number(oldest))),
    most: { seconds: limit("seconds"), changes: limit("changes"), bytes: limit("bytes") },
  };
}

/** The median of the first quorum that reports it, so that a dead member delays no grant; null without a quorum. */
function readClientLimit({ known, members }: StatusSources): Promise<number | null> {
  const view = reachedView(known());
  const limits: number[] = [];
  return new Promise((resolve, reject) => {
    const ask = async (member: Member): Promise<void> => {
      const most = statusIn(await members.ask(member, STATUS))?.clients?.most;
      if (most !== undefined && limits.push(most) >= view.quorum) resolve(median(limits));
    };
    Promise.all(view.members.map(ask)).then(() => resolve(null), reject);
  });
}
