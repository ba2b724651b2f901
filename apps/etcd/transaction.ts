/**
 * Converts etcd transactions to store transactions. Ranges too large for the store's result are completed from the
 * history.
 */
import Long from "long";
import { EMPTY } from "../../protocol/base/bytes.ts";
import { RANGE_ENTRIES_MAX, TXN_DEPTH_MAX, TXN_LIST_MAX, TXN_PARTS_MAX } from "../../protocol/base/limits.ts";
import {
  type Comparison,
  decodeStoreResult,
  RELATIONS,
  type StoreCommand,
  type StoreResult,
  type StoreResultOf,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import type { Call } from "./calls.ts";
import { codeOf, compacted, failAfterWrite, keyNotFound, tooManyOperations } from "./errors.ts";
import { boundsOf, only } from "./key-range.ts";
import type { Compare, RequestOp, ResponseOp, TxnRequest, TxnResponse } from "./messages.ts";
import { AtRevision, Between, type Change, type Moment } from "./moment.ts";
import { leaseBytes, numberOf, readRevisionOf } from "./numbers.ts";
import { deleteOperation, hasChanged, type Operation, putOperation, rangeOperation } from "./operations.ts";
import { retakingFor, writeRelease } from "./queue-writes.ts";
import { as, type Store } from "./store.ts";
import { branch } from "./together.ts";

type Fields = Omit<ResponseOp[keyof ResponseOp] & object, "header">;

/** An operation, with the name of its response field in `ResponseOp`. */
interface Step {
  readonly name: keyof ResponseOp;
  readonly operation: Operation<{ readonly header: unknown }>;
  /** The revision that a range reads; 0 for the newest. */
  readonly revision?: number;
}

interface Transaction {
  readonly conditions: readonly Comparison[];
  readonly success: readonly (Step | Transaction)[];
  readonly failure: readonly (Step | Transaction)[];
}

/** The branch that was executed, with the results of each step. */
interface Executed {
  readonly succeeded: boolean;
  readonly parts: readonly (Executed | ExecutedStep)[];
}

interface ExecutedStep {
  readonly step: Step;
  readonly results: readonly StoreResult[];
}

/** A revision that no store reaches, and that differs from the one to which larger numbers are reduced. */
const UNREACHED = Number.MAX_SAFE_INTEGER - 1;

const isStep = (part: Step | Transaction): part is Step => "operation" in part;

/** @throws EtcdError, QuorateError */
export async function executeTransaction(store: Store, request: TxnRequest, call: Call): Promise<TxnResponse> {
  const given = transactionOf(request);
  const transaction = withRetaking(given);
  const room = roomIn(transaction);
  if (room.parts < 0 || room.depth < 0) throw tooManyOperations();
  const isWrite = writes(transaction);
  const { compaction } = store;
  const pastRevisions = pastRevisionsOf(request);
  // A write cannot fail once it has taken effect. A read is checked last, because a Compact may finish while it runs.
  if (isWrite && pastRevisions.length > 0) await compaction.refresh();
  const lost = new Set(isWrite ? pastRevisions.filter((revision) => !compaction.keeps(revision)) : []);
  // As for DeleteRange. Other transactions save the cost of a signal.
  const options = deletes(transaction) ? { signal: call.signal } : {};
  const release = options.signal && { keys: deletedKeys(transaction), room };
  const send = async (entriesMax: number): Promise<StoreResultOf<"txn">> => {
    const command = commandOf(transaction, (each) => limited(failingAt(lost, each), entriesMax));
    if (release) return as("txn", await writeRelease(store, { ...release, command }, options));
    return as("txn", await (isWrite ? store.write(command, options) : store.read(command)));
  };
  const result = await send(RANGE_ENTRIES_MAX)
    .catch((error: unknown) => {
      if (codeOf(error) !== "TXN_TOO_LARGE") throw error;
      // Nothing was changed. Together the first pages may be too much work, and the history has the rest.
      return send(1);
    })
    .catch((error: unknown) => {
      const isLost = lost.size > 0 && codeOf(error) === "FUTURE_REVISION" && String(error).includes(`${UNREACHED}`);
      throw isLost ? compacted() : error;
    });
  const executed = executedOf(transaction, result);
  if (!isWrite && pastRevisions.length > 0) {
    await compaction.refresh();
    for (const { step } of stepsOf(executed)) compaction.requireKept(step.revision ?? 0);
  }
  const { revision } = result;
  const asked =
    transaction === given || executed.succeeded ? executed : { ...executed, parts: executed.parts.slice(1) };
  const response = answerOf(store, asked, { revision, seen: seenBy(store, executed, revision) });
  return stepsOf(executed).some(hasWritten) ? response.catch(failAfterWrite) : response;
}

const commandsOf = (parts: Transaction["success"]): StoreCommand[] =>
  parts.flatMap((part) => (isStep(part) ? part.operation.commands : []));

/** A library adopts its lock's key without a write, which its own earlier release could then delete. */
function withRetaking(transaction: Transaction): Transaction {
  const { conditions, success, failure } = transaction;
  const [condition, other] = conditions;
  if (!condition || other) return transaction;
  const put = retakingFor(condition, { success: commandsOf(success), failure: commandsOf(failure) });
  if (put === null || writes({ ...transaction, success: [] })) return transaction;
  const operation = { commands: [put], changes: only(put.key), answer: async () => ({}) };
  // First, so that the reads show the key's new modRevision.
  return { ...transaction, failure: [{ name: "response_put", operation }, ...failure] };
}

function deletedKeys({ success, failure }: Transaction): Uint8Array[] {
  return [...success, ...failure].flatMap((part) =>
    isStep(part)
      ? part.operation.commands.flatMap((each) => (each.type === "delete" ? [each.key] : []))
      : deletedKeys(part),
  );
}

function roomIn(transaction: Transaction): { readonly depth: number; readonly parts: number } {
  const { parts, depth } = sizeOf(transaction);
  return { depth: TXN_DEPTH_MAX - depth, parts: TXN_PARTS_MAX - parts };
}

function stepsOf({ parts }: Executed): ExecutedStep[] {
  return parts.flatMap((part) => ("step" in part ? part : stepsOf(part)));
}

function hasWritten({ results }: ExecutedStep): boolean {
  return results.some(hasChanged);
}

/**
 * The store may still have a revision that etcd's clients have compacted. A read of a future one instead makes it
 * refuse the whole transaction, but only if that branch runs.
 */
function failingAt(lost: ReadonlySet<number>, command: StoreCommand): StoreCommand {
  return "revision" in command && lost.has(command.revision) ? { ...command, revision: UNREACHED } : command;
}

function limited(command: StoreCommand, entriesMax: number): StoreCommand {
  return command.type === "rangeAt" ? { ...command, limit: Math.min(command.limit, entriesMax) } : command;
}

function pastRevisionsOf({ success, failure }: TxnRequest): number[] {
  return [...success, ...failure]
    .flatMap(({ request_range: range, request_txn: txn }) =>
      range ? readRevisionOf(range.revision) : txn ? pastRevisionsOf(txn) : [],
    )
    .filter((revision) => revision > 0);
}

/** @throws EtcdError */
function transactionOf({ compare, success, failure }: TxnRequest): Transaction {
  return {
    conditions: compare.flatMap(comparisonOf),
    success: success.map(stepOf),
    failure: failure.map(stepOf),
  };
}

/** @throws EtcdError */
function stepOf(request: RequestOp): Step | Transaction {
  const { request_range: range, request_put: put, request_delete_range: remove, request_txn: txn } = request;
  if (range)
    return { name: "response_range", operation: rangeOperation(range), revision: readRevisionOf(range.revision) };
  if (put) return { name: "response_put", operation: putOperation(put) };
  if (remove) return { name: "response_delete_range", operation: deleteOperation(remove) };
  if (txn) return transactionOf(txn);
  throw keyNotFound();
}

/** The enum values of a comparison's `target` and `result`. */
const COMPARED = ["version", "createRevision", "modRevision", "value", "lease"] as const;
const RELATION = ["=", ">", "<", "!="] as const;
/** No number is below 0, so this condition is always false. */
const NEVER = { target: TARGETS.indexOf("version"), relation: RELATIONS.indexOf("<"), number: 0, bytes: EMPTY };

/** Empty if the condition is always true. @throws EtcdError */
function comparisonOf(compare: Compare): Comparison[] {
  const bounds = boundsOf(compare);
  const name = COMPARED[compare.target] ?? "version";
  const sign = RELATION[compare.result] ?? "=";
  const compared = { ...bounds, target: TARGETS.indexOf(name), relation: RELATIONS.indexOf(sign), number: 0 };
  if (name === "value") return [{ ...compared, bytes: compare.value ?? EMPTY }];
  if (name === "lease") {
    const { lease } = compare;
    return [{ ...compared, bytes: lease === undefined || lease.isZero() ? EMPTY : leaseBytes(lease) }];
  }
  const operand = {
    version: compare.version,
    createRevision: compare.create_revision,
    modRevision: compare.mod_revision,
  };
  const number = operand[name] ? numberOf(operand[name]) : 0;
  if (number >= 0) return [{ ...compared, number, bytes: EMPTY }];
  // Versions and revisions are never negative.
  return sign === ">" || sign === "!=" ? [] : [{ ...bounds, ...NEVER }];
}

/** @throws EtcdError if one of its lists is longer than the store allows */
function sizeOf({ conditions, success, failure }: Transaction): { readonly parts: number; readonly depth: number } {
  const commandsIn = (list: Transaction["success"]): number =>
    list.reduce((sum, part) => sum + (isStep(part) ? part.operation.commands.length : 1), 0);
  if (Math.max(conditions.length, commandsIn(success), commandsIn(failure)) > TXN_LIST_MAX) throw tooManyOperations();
  let parts = conditions.length;
  let below = 0;
  for (const part of [...success, ...failure]) {
    if (isStep(part)) {
      parts += part.operation.commands.length;
      continue;
    }
    const inner = sizeOf(part);
    parts += inner.parts + 1;
    below = Math.max(below, inner.depth);
  }
  return { parts, depth: below + 1 };
}

function writes({ success, failure }: Transaction): boolean {
  return [...success, ...failure].some((part) => (isStep(part) ? part.operation.changes !== null : writes(part)));
}

function deletes({ success, failure }: Transaction): boolean {
  return [...success, ...failure].some((part) =>
    isStep(part) ? part.name === "response_delete_range" : deletes(part),
  );
}

function commandOf(
  { conditions, success, failure }: Transaction,
  adapt: (command: StoreCommand) => StoreCommand,
): StoreCommand {
  const adapted = (part: Step | Transaction): StoreCommand[] =>
    isStep(part) ? part.operation.commands.map(adapt) : [commandOf(part, adapt)];
  return branch([...conditions], success.flatMap(adapted), failure.flatMap(adapted));
}

function executedOf({ success, failure }: Transaction, result: StoreResult): Executed {
  const { succeeded, results } = as("txn", result);
  let at = 0;
  const parts = (succeeded ? success : failure).map((part) => {
    const length = isStep(part) ? part.operation.commands.length : 1;
    const own = results.slice(at, at + length).map(decodeStoreResult);
    at += length;
    return isStep(part) ? { step: part, results: own } : executedOf(part, as("txn", own[0]));
  });
  return { succeeded, parts };
}

/** The state that a step read, and the store's revision after it. */
interface Seen {
  readonly moment: Moment;
  readonly revision: number;
}

function seenBy(store: Store, executed: Executed, revision: number): ReadonlyMap<Step, Seen> {
  const steps = stepsOf(executed);
  const last = steps.findLastIndex(hasWritten);
  const changed: Change[] = [];
  return new Map(
    steps.map((each, index) => {
      const { step } = each;
      const changesFollow = index <= last;
      const moment = momentOf(store, revision, { changed: [...changed], changesFollow });
      const keys = step.operation.changes;
      if (keys && hasWritten(each)) changed.push({ keys, isPut: step.name === "response_put" });
      const isBefore = changesFollow && changed.length === 0;
      return [step, { moment, revision: isBefore ? revision - 1 : revision }];
    }),
  );
}

/** `changed`: the keys that earlier steps changed. `changesFollow`: this step or a later one changes the store. */
function momentOf(
  store: Store,
  revision: number,
  { changed, changesFollow }: { readonly changed: readonly Change[]; readonly changesFollow: boolean },
): Moment {
  if (!changesFollow) return new AtRevision(store, revision);
  return changed.length === 0 ? new AtRevision(store, revision - 1) : new Between(store, revision, changed);
}

/** etcd leaves the header of an inner transaction empty. */
const NO_HEADER = { cluster_id: Long.UZERO, member_id: Long.UZERO, revision: 0, raft_term: 0 };

async function answerOf(
  store: Store,
  { succeeded, parts }: Executed,
  state: { readonly revision: number; readonly seen: ReadonlyMap<Step, Seen> },
): Promise<TxnResponse> {
  const header = store.header(state.revision);
  const responses = await Promise.all(
    parts.map(async (part): Promise<ResponseOp> => {
      if (!("step" in part)) return { response_txn: { ...(await answerOf(store, part, state)), header: NO_HEADER } };
      const { name, operation } = part.step;
      const { moment, revision } = state.seen.get(part.step) as Seen;
      const fields: Fields = await operation.answer(part.results, moment);
      return { [name]: { header: store.header(revision), ...fields } };
    }),
  );
  return { header, succeeded, responses };
}
