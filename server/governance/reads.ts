/**
 * Answers reads of names, clients, the record of administrators' changes and the governance status from the last
 * executed state (protocol section 11). Like a get, they are answered only while that state cannot be stale.
 */

import { bytesOf, EMPTY, hex, latin1, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import type { Infer } from "../../protocol/base/codec.ts";
import { decode } from "../../protocol/base/codec.ts";
import { assert, decoded, isRejection } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, type PublicKeys } from "../../protocol/crypto/identity.ts";
import type { SealedAnswer } from "../../protocol/gateway/sealed-request.ts";
import { type Naming, partyOf } from "../../protocol/governance/names.ts";
import { PROPOSERS_READ, type Proposer } from "../../protocol/governance/proposers.ts";
import {
  encoded,
  MANAGED_CLIENTS_READ,
  MANAGED_NAMES_READ,
  NAMES_PAGE_MAX,
  POLICY_READ,
  PRESENT_KEYS_MAX,
  PRESENT_READ,
  type PresentPage,
  type PresentQuestion,
  RECORD_PAGE_BYTES,
  RECORD_PAGE_MAX,
  RECORD_READ,
  type Read,
  SETTLED_CLIENTS_READ,
  SETTLED_NAMES_READ,
  VERDICTS_READ,
  VIEW_NAMES_READ,
  withInstance,
} from "../../protocol/governance/reads.ts";
import { seatsOf } from "../../protocol/governance/record.ts";
import { CLIENT_HOLDER, USAGE_READ, type UsagePage, type UsageQuestion } from "../../protocol/governance/usage-read.ts";
import { administers } from "../../protocol/ordering/view.ts";
import { covers, isOneKey } from "../../protocol/store/key-ranges.ts";
import type { Executor } from "../service/executor.ts";

export interface ReadsOptions {
  readonly crypto: Crypto;
  /** Returns the executor if the replica may answer reads now; otherwise null. */
  readonly readable: () => Executor | null;
  readonly nowMs: () => number;
}

/** `keys` belong to the client, administrator or member that signed the request. */
type Handler = (request: { readonly body: Uint8Array; readonly keys: PublicKeys }) => SealedAnswer;

export const NOT_READY: SealedAnswer = { status: 503, body: utf8("this replica is not serving reads at the moment\n") };
export const FORBIDDEN: SealedAnswer = {
  status: 403,
  body: utf8("only administrators, members and clients that may read every key have access to this\n"),
};
const MALFORMED: SealedAnswer = { status: 400, body: utf8("the body is not a valid request for this path\n") };

type Wanted = (key: string) => boolean;

function namesPage(
  { governed: { names } }: Executor,
  after: Uint8Array | null,
  wanted: Wanted,
): { names: Naming[]; more: boolean } {
  const found = names.after(latin1(after ?? EMPTY), NAMES_PAGE_MAX + 1, wanted);
  const page = found.slice(0, NAMES_PAGE_MAX).map(([key, name]) => ({ key: bytesOf(key), name }));
  return { names: page, more: found.length > page.length };
}

function clientsPage({ governed: { grants } }: Executor, after: Uint8Array | null, wanted: Wanted): Uint8Array {
  const result = grants.list(after ?? EMPTY, { nowMs: 0, number: 0 }, wanted);
  assert(result.type === "listed", "the question has a client id or none");
  return result.page;
}

function viewNames({ governed: { names }, view }: Executor): Naming[] {
  return seatsOf(view).flatMap((key) => {
    const name = names.get(latin1(key));
    return name === null ? [] : [{ key, name }];
  });
}

function recordPage({ governed: { record, statements }, level }: Executor, below: Infer<typeof RECORD_READ.question>) {
  const count = Math.min(below.count, RECORD_PAGE_MAX);
  const entries: Uint8Array[] = [];
  let position = Math.min(below.position, record.positionOf(below.instance));
  for (let bytes = 0; position > record.first && entries.length < count && bytes < RECORD_PAGE_BYTES;) {
    const entry = record.read(--position);
    entries.push(entry);
    bytes += entry.length;
  }
  const late = level < SINCE.statementRecord || statements.floor !== null;
  return { entries, position: position > record.first ? position : null, cut: record.first > 0, late };
}

function managingIn({ governed: { parties } }: Executor): string[] {
  return parties.parties.filter((party) => parties.managesClients(party));
}

/** Who may read what. */
function accessRules({ crypto, nowMs }: ReadsOptions) {
  const overseer = (executor: Executor, keys: PublicKeys): boolean =>
    administers(executor.view, keys.signKey) ||
    executor.view.members.some(({ signKey }) => sameBytes(signKey, keys.signKey)) ||
    executor.screening.permitsAll(clientIdOf(crypto, keys), nowMs());
  const proposerOf = (executor: Executor, keys: PublicKeys): Proposer | undefined =>
    proposerCalling(crypto, proposersIn(executor, nowMs()), keys);
  const overseerOrProposer: typeof overseer = (executor, keys) =>
    overseer(executor, keys) || proposerOf(executor, keys) !== undefined;
  /** A proposer may read its prefixes, so their state tells it nothing new. */
  const asksOwn = (executor: Executor, keys: PublicKeys, { ranges, clients }: PresentQuestion): boolean => {
    const prefixes = proposerOf(executor, keys)?.prefixes.map(latin1) ?? [];
    return (
      clients.length === 0 &&
      ranges.every(({ from, to }) => covers(prefixes, { from: latin1(from), to: to && latin1(to) }))
    );
  };
  const anybody = (): boolean => true;
  /**
   * An administrator sees values only if it already has access: through its party's replica, or a grant that needs only
   * its own signature.
   */
  const seesValues = (executor: Executor, keys: PublicKeys): boolean => {
    const { view } = executor;
    const { names } = executor.governed;
    const party = (key: Uint8Array): string => partyOf(names.get(latin1(key)) ?? hex(key));
    const hasReplica = view.members.some(({ signKey }) => party(signKey) === party(keys.signKey));
    return (
      hasReplica ||
      view.administratorThreshold === 1 ||
      executor.screening.permitsAll(clientIdOf(crypto, keys), nowMs())
    );
  };

  return { anybody, overseer, proposerOf, overseerOrProposer, asksOwn, seesValues };
}

export function readHandlers(options: ReadsOptions): (readonly [string, Handler])[] {
  const { readable, nowMs } = options;
  const { anybody, overseer, proposerOf, overseerOrProposer, asksOwn, seesValues } = accessRules(options);

  function row<Q, P>(
    read: Read<Q, P>,
    mayRead: typeof overseer,
    pageOf: (executor: Executor, question: Q, keys: PublicKeys) => P | null,
  ) {
    const handler: Handler = ({ body, keys }) => {
      const executor = readable();
      if (executor === null) return NOT_READY;
      if (!mayRead(executor, keys)) return FORBIDDEN;
      const asked = decoded(() => ({ question: decode(read.question, body) }));
      if (isRejection(asked)) return MALFORMED;
      const page = pageOf(executor, asked.question, keys);
      if (page === null) return FORBIDDEN;
      const answer = encoded(read.answer, { view: executor.view.id, page });
      return { status: 200, body: withInstance(executor.applied.instance, answer) };
    };
    return [read.path, handler] as const;
  }

  return [
    row(SETTLED_NAMES_READ, anybody, (executor, { after }) => ({
      ...namesPage(executor, after, (key) => !executor.governed.parties.isManaged(key)),
      managing: managingIn(executor),
    })),
    row(MANAGED_NAMES_READ, anybody, ({ governed: { parties, names } }, { party }) =>
      parties.managedBy(party).map((key) => ({ key: bytesOf(key), name: names.get(key) ?? "" })),
    ),
    row(VIEW_NAMES_READ, anybody, viewNames),
    row(SETTLED_CLIENTS_READ, overseer, (executor, { after }) => ({
      listing: clientsPage(executor, after, (client) => !executor.governed.parties.isManaged(client)),
      managing: managingIn(executor),
    })),
    row(MANAGED_CLIENTS_READ, overseer, ({ governed: { parties, grants } }, { party }) =>
      parties.managedBy(party).map((id) => {
        const parent = grants.parentOf(id);
        return { client: grants.recordOf(id), parent: parent === null ? null : bytesOf(parent) };
      }),
    ),
    row(POLICY_READ, overseer, ({ level, governed: { rules, successors } }) => ({
      level,
      rules: rules?.rules ?? [],
      successors,
    })),
    row(RECORD_READ, overseer, recordPage),
    row(PRESENT_READ, overseerOrProposer, (executor, asked, keys) => {
      if (overseer(executor, keys)) return presentPage(executor, asked, seesValues(executor, keys));
      return asksOwn(executor, keys, asked) ? { ...presentPage(executor, asked, false), rules: [] } : null;
    }),
    row(PROPOSERS_READ, anybody, (executor, _, keys) =>
      overseer(executor, keys) ? (proposersIn(executor, nowMs()) ?? []) : [proposerOf(executor, keys) ?? []].flat(),
    ),
    row(USAGE_READ, overseer, usagePage),
    row(VERDICTS_READ, overseerOrProposer, ({ governed: { statements }, level }, asked) => ({
      level,
      highest: statements.number,
      verdicts: asked.map(({ digest, number, subject }) =>
        statements.verdictOn({ number, subject: latin1(subject), digest: () => latin1(digest) }),
      ),
    })),
  ];
}

/** Answers `USAGE_READ`: what each party, present or removed, stores and has in the history. */
export function usagePage(executor: Executor, { clients }: UsageQuestion): UsagePage {
  const { history } = executor;
  const { rules } = executor.governed;
  const asked = new Map(clients.map((id) => [latin1(id), CLIENT_HOLDER + hex(id)]));
  const survey = history?.survey?.((client) => asked.get(client) ?? partyOf(executor.nameOf(client) ?? ""));
  return {
    quotas: rules?.quotas ?? [],
    retainedSeconds: history?.kept?.most.seconds ?? 0,
    ...(survey ?? { changes: 0, cuts: [], holders: [] }),
  };
}

const VALUES_BYTES_MAX = 256 * 1024;

type Writers = PresentPage["ranges"][number]["writers"];

/**
 * Answers `PRESENT_READ` with one page of the current contents of the keys that a proposal would change. The size
 * limits apply to all ranges together. Values are returned only for single keys.
 */
export function presentPage(executor: Executor, question: PresentQuestion, showsValues: boolean): PresentPage {
  const { history } = executor;
  let keysLeft = PRESENT_KEYS_MAX;
  let bytesLeft = showsValues ? VALUES_BYTES_MAX : -1;
  const ranges = question.ranges.map(({ from: first, to: end }) => {
    const [from, to] = [latin1(first), end && latin1(end)];
    const isKey = isOneKey({ from, to });
    const writers = new Map<string, number>();
    const found = { more: false, modRevision: 0, leased: 0, value: null as Uint8Array | null, writers: [] as Writers };
    for (const [key, version] of history?.scanAll({ from, to, reverse: false }) ?? []) {
      found.more = !isKey && keysLeft-- <= 0;
      const author = history?.authorOf?.(key);
      if (found.more || !version || !author) break;
      writers.set(author.writer ?? "", (writers.get(author.writer ?? "") ?? 0) + 1);
      found.modRevision = Math.max(found.modRevision, version.modRevision);
      found.leased += Number(version.lease !== "");
      if (!isKey || author.valueBytes > bytesLeft) continue;
      bytesLeft -= author.valueBytes;
      // The limit on bytes would not bound the reads of empty values.
      found.value = author.valueBytes === 0 ? EMPTY : version.value();
    }
    for (const [id, keys] of writers) found.writers.push({ id: id ? bytesOf(id) : EMPTY, keys });
    return found;
  });
  const keysOfClients = question.clients.map((client) => history?.keysOf?.(latin1(client)) ?? 0);
  return { ranges, keysOfClients, rules: executor.governed.rules?.rules.map(({ prefix }) => prefix) ?? [] };
}

/**
 * The clients that may propose (protocol section 11, "Proposals of clients"). Null without a state, and below the level
 * that has proposers and withdrawals.
 */
export function proposersIn(executor: Executor | null, nowMs: number): Proposer[] | null {
  return executor && executor.level >= SINCE.proposers ? executor.governed.parties.proposers(nowMs) : null;
}

export function proposerCalling(
  crypto: Crypto,
  proposers: readonly Proposer[] | null,
  caller: PublicKeys,
): Proposer | undefined {
  const client = clientIdOf(crypto, caller);
  return proposers?.find(({ id }) => latin1(id) === client);
}
