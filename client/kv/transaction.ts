/**
 * `Txn`: builds a transaction, sends it as one command, and reads its results (docs/internals/store.md,
 * "Transactions").
 */

import { EMPTY, isBytes, sameBytes } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, hasCode, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { TXN_DEPTH_MAX, TXN_LIST_MAX, TXN_PARTS_MAX } from "../../protocol/base/limits.ts";
import { isRead, type StoreOperation } from "../../protocol/store/operations.ts";
import {
  type Comparison,
  decodeStoreResult,
  encodeStoreCommand,
  KEY_COUNT_TARGET,
  RELATIONS,
  type StoreResult,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { keyOf, leaseIdOf, readRevisionOf, valueBytes } from "../base/arguments.ts";
import { guardAsync, guardSync } from "../base/entrance.ts";
import { invalidCall, listOf } from "../base/kinds.ts";
import type { WriteOptions } from "../base/kv-types.ts";
import { deletedOf, refusal, unexpected, writtenOf } from "../base/results.ts";
import { appendCommand, appendedOf, incrementCommand, incrementedOf } from "../commands/derived-writes.ts";
import { entryAtOf, getAtCommand } from "../commands/history.ts";
import {
  countCommand,
  countedOf,
  decodedPage,
  deletedRangeOf,
  deleteRangeCommand,
  pageCommand,
  wirePageOf,
} from "../commands/ranges.ts";
import { foundOf, type Scope, type WireRange } from "../commands/scope.ts";
import type { Condition, NestedTxn, Operation, TxnResult } from "../commands/txn-types.ts";
import {
  creationOperation,
  type Draft,
  noLease,
  putOperation,
  putResultOf,
  withOwnBytes,
} from "../leases/expiring-writes.ts";
import type { KvParts } from "./kv-parts.ts";
import { WRITING } from "./kv-signatures.ts";
import { CONDITION, OPERATION_LIST, tooDeep } from "./txn-signatures.ts";

/** Where each `Txn` comes from. A nested transaction may also be a plain object, which has no entry. */
const origins = new WeakMap<object, { readonly scope: Scope<unknown>; readonly lineage: Lineage }>();

/**
 * A transaction: conditions, operations to run if all are true, and operations to run otherwise. It is
 * immutable: each method returns a new one. In a loop, collect the operations and call `do(...operations)`.
 * A commit fails with INVALID_ARGUMENT if the result of a method was discarded.
 *
 * It can itself be an operation of `do` and `else` of a transaction with the same namespace and codec. To span
 * namespaces, use `Kv.transact`.
 */
export class Txn<T, S extends readonly Operation<T>[] = [], F extends readonly Operation<T>[] = []> {
  readonly type = "txn";
  readonly conditions: readonly Condition<T>[];
  readonly success: S;
  readonly failure: F;
  readonly #parts: KvParts<T>;

  /** @internal Use `kv.txn()`. */
  constructor(
    parts: KvParts<T>,
    txn: { readonly conditions: readonly Condition<T>[]; readonly success: S; readonly failure: F },
    lineage: Lineage = new Lineage(),
  ) {
    origins.set(this, { scope: parts.scope, lineage });
    this.#parts = parts;
    this.conditions = txn.conditions;
    this.success = txn.success;
    this.failure = txn.failure;
  }

  /**
   * Adds conditions, all of which must be true. They see the state before the whole transaction, even in a nested one.
   * @example
   * ```ts
   * const txn = kv.txn().if(compare("seat/12").missing());
   * ```
   */
  if(...conditions: readonly Condition<T>[]): Txn<T, S, F> {
    return this.#with("if", { ...this.#content, conditions: [...this.conditions, ...conditions] });
  }

  /**
   * Adds operations that are executed if all conditions are true. They run in order, and a read sees the changes before
   * it.
   * @example
   * ```ts
   * const txn = kv.txn().do(op.put("seat/12", "Ada"), op.get("price"));
   * ```
   */
  do<const O extends readonly Operation<T>[]>(...operations: O): Txn<T, [...S, ...O], F> {
    return this.#with("do", { ...this.#content, success: [...this.success, ...operations] });
  }

  /**
   * Adds operations that are executed if a condition is false.
   * @example
   * ```ts
   * const txn = kv.txn().if(compare("seat/12").missing()).else(op.get("seat/12"));
   * ```
   */
  else<const O extends readonly Operation<T>[]>(...operations: O): Txn<T, S, [...F, ...O]> {
    return this.#with("else", { ...this.#content, failure: [...this.failure, ...operations] });
  }

  /**
   * Executes the transaction: all its changes get one revision, or nothing is changed. The answer is always
   * linearizable. A transaction that cannot write is sent like a read.
   * @throws UnknownOutcomeError: the errors of `Kv.put`. The `result` that `Kv.outcome` returns is then the result of
   *   the whole transaction.
   * @throws QuorateError DUPLICATE_KEY, TXN_TOO_LARGE, COMPACTED, LEASE_NOT_FOUND, the errors of `Kv.append` and
   *   `Kv.increment`, and those of `Kv.put`, except CONFLICT. After DECODE_FAILED the writes are done, and
   *   `detail.outcome` is "executed".
   * @example
   * ```ts
   * const txn = kv.txn().if(compare("seat/12").missing()).do(op.put("seat/12", "Ada")).else(op.get("seat/12"));
   * const { succeeded, results } = await txn.commit();
   * if (!succeeded) console.log("taken by", results[0]?.value);
   * ```
   */
  async commit(options: WriteOptions = {}): Promise<TxnResult<T, S, F>> {
    const { commands, scope, expiring } = this.#parts;
    requireSize(this);
    const found: Findings = { ttls: new Set(), writes: false };
    const draft = draftOf(scope, this, found);
    const decode = (result: StoreResult) => resultOf(scope, this, result) as TxnResult<T, S, F>;
    if (found.writes) return expiring.write(options, { ttls: [...found.ttls], command: draft }, afterWrites(decode));
    return commands.read({ ...options, consistency: "linearizable" }, () => draft(noLease), decode);
  }

  /** @internal Without this, `await` on a transaction would succeed, and send nothing. */
  // biome-ignore lint/suspicious/noThenProperty: it exists to make `await` fail.
  then(): never {
    throw invalidCall("txn", "was awaited without commit(); an async function must return it inside an object");
  }

  get #content() {
    const { conditions, success, failure } = this;
    return { conditions, success, failure };
  }

  #with<S2 extends readonly Operation<T>[], F2 extends readonly Operation<T>[]>(
    method: BuilderMethod,
    content: {
      readonly conditions: readonly Condition<T>[];
      readonly success: S2;
      readonly failure: F2;
    },
  ): Txn<T, S2, F2> {
    return new Txn(this.#parts, content, origins.get(this)?.lineage.derive(method));
  }
}
const LISTED = { "...operations": OPERATION_LIST };
guardSync(Txn.prototype, { if: { "...conditions": listOf(CONDITION) }, do: LISTED, else: LISTED });
guardAsync(Txn.prototype, { commit: WRITING });

/** A value that the codec rejects fails the call, although the writes are done. Repeating it would write twice. */
function afterWrites<R>(decode: (result: StoreResult) => R): (result: StoreResult) => R {
  return (result) => {
    try {
      return decode(result);
    } catch (error) {
      if (!hasCode(error, "DECODE_FAILED")) throw error;
      const message = `the transaction was executed, but a result cannot be read: ${error.message}`;
      throw new QuorateError(error.code, message, { ...error.detail, outcome: "executed" }, error.cause);
    }
  };
}

/** Replicas treat a transaction above the limits as malformed. @throws QuorateError TXN_TOO_LARGE */
function requireSize<T>(txn: NestedTxn<T>): void {
  let parts = 0;
  const count = ({ conditions, success, failure }: NestedTxn<T>, depth: number): void => {
    if (depth > TXN_DEPTH_MAX) throw tooDeep();
    const longest = Math.max(conditions.length, success.length, failure.length);
    parts += conditions.length + success.length + failure.length;
    if (longest > TXN_LIST_MAX || parts > TXN_PARTS_MAX) {
      const has = longest > TXN_LIST_MAX ? `a list of ${longest}` : `at least ${parts}`;
      const limits = `the limits are ${TXN_LIST_MAX} in one list, and ${TXN_PARTS_MAX} in all`;
      const message = `the transaction has ${has} conditions and operations; ${limits}`;
      throw new QuorateError("TXN_TOO_LARGE", message, { outcome: "not-sent" });
    }
    for (const operation of [...success, ...failure]) {
      if (operation.type === "txn") count(operation, depth + 1);
      else if (operation.type === "put" && operation.keepTtl) count(KEEPING, depth + 1);
    }
  };
  count(txn, 1);
}

const ANY_PART = { type: "delete", key: "" } as const;
/** As large as the nested transaction that a put with `keepTtl` becomes. */
const KEEPING: NestedTxn<never> = { type: "txn", conditions: [], success: [ANY_PART, ANY_PART], failure: [ANY_PART] };

/** The operations that take `ttl`. */
type Expiring = "put" | "append" | "increment";

/** What `draftOf` finds in all branches. */
interface Findings {
  readonly ttls: Set<number>;
  writes: boolean;
}

function draftOf<T>(scope: Scope<T>, operation: Operation<T>, found: Findings): Draft {
  if (operation.type === "put" || operation.type === "append" || operation.type === "increment") {
    if (operation.ttl !== undefined) found.ttls.add(operation.ttl);
    found.writes = true;
    return expiringDraftOf(scope, operation);
  }
  if (operation.type !== "txn") {
    const command = commandOf(scope, operation);
    found.writes ||= !isRead(command);
    return () => command;
  }
  const origin = origins.get(operation);
  if (origin && !(sameBytes(origin.scope.prefix, scope.prefix) && origin.scope.codec.name === scope.codec.name)) {
    const todo = "create both from the same Kv, or use kv.transact(), which spans namespaces";
    throw invalidCall("commit", `got a nested transaction with another namespace or codec; ${todo}`);
  }
  origin?.lineage.use();
  const draftInner = (each: Operation<T>): Draft => draftOf(scope, each, found);
  const conditions = operation.conditions.map((condition) => withOwnBytes(comparisonOf(scope, condition)));
  const success = operation.success.map(draftInner);
  const failure = operation.failure.map(draftInner);
  return (leaseFor) => {
    const encoded = (draft: Draft) => encodeStoreCommand(draft(leaseFor));
    return { type: "txn", conditions, success: success.map(encoded), failure: failure.map(encoded) };
  };
}

function expiringDraftOf<T>(scope: Scope<T>, operation: Extract<Operation<T>, { type: Expiring }>): Draft {
  switch (operation.type) {
    case "put":
      return putOperation(withOwnBytes(scope.put(operation.key, operation.value, operation)), operation);
    case "append":
      return creationOperation(appendCommand(scope, operation.prefix, operation.value, operation), operation);
    case "increment":
      return creationOperation(incrementCommand(scope, operation.key, operation.by, operation), operation);
    default:
      return assertNever(operation);
  }
}

function commandOf<T>(scope: Scope<T>, operation: Exclude<Operation<T>, { type: Expiring | "txn" }>): StoreOperation {
  switch (operation.type) {
    case "get": {
      const { key, revision } = operation;
      if (revision !== undefined) return getAtCommand(scope, key, readRevisionOf(revision));
      return { type: "get", key: scope.key(key) };
    }
    case "delete":
      return { type: "delete", key: scope.key(operation.key), ifRevision: null };
    case "page":
      return pageCommand(scope, operation);
    case "count":
      return countCommand(scope, operation);
    case "deleteRange":
      return deleteRangeCommand(scope, operation);
    default:
      return assertNever(operation);
  }
}

export function comparisonOf<T>(scope: Scope<T>, condition: Condition<T>): Comparison {
  const target = condition.target === "count" ? KEY_COUNT_TARGET : TARGETS.indexOf(condition.target);
  const relation = RELATIONS.indexOf(condition.relation);
  const compared = { ...rangeOf(scope, condition), target, relation, number: 0, bytes: EMPTY };
  switch (condition.target) {
    case "value":
      if (!condition.relation.endsWith("=") && scope.codec.name === "json")
        throw invalidCall("compare", "orders JSON as bytes, so 9 is above 100; compare them in kv.transact() instead");
      // An operand is not stored, so it need not be readable.
      return { ...compared, bytes: valueBytes(scope.codec.encode(condition.operand)) };
    case "lease":
      return { ...compared, bytes: condition.operand === null ? EMPTY : leaseIdOf(condition.operand) };
    default:
      return { ...compared, number: Number(condition.operand) };
  }
}

/** A single key becomes a range that holds only that key. */
function rangeOf<T>(scope: Scope<T>, { of, whole }: Condition<T>): WireRange {
  if (typeof of !== "string" && !isBytes(of)) return scope.range(of);
  const from = whole ? keyOf(of) : scope.key(of);
  return { from, to: new Uint8Array([...from, 0]) };
}

function resultOf<T>(scope: Scope<T>, txn: NestedTxn<T>, result: StoreResult): unknown {
  if (result.type !== "txn") throw refusal(result);
  const { succeeded, revision } = result;
  const operations = succeeded ? txn.success : txn.failure;
  if (result.results.length !== operations.length) throw unexpected("a different number of results than operations");
  const results = operations.map((operation, index) => {
    const read = decoded(() => decodeStoreResult(result.results[index] as Uint8Array));
    if (isRejection(read)) throw unexpected(`an unreadable result in a transaction (${read.code})`);
    return operationResult(scope, operation, read);
  });
  return asResult({ succeeded, revision: BigInt(revision), results });
}

function operationResult<T>(scope: Scope<T>, operation: Operation<T>, result: StoreResult): unknown {
  switch (operation.type) {
    case "put":
      return writtenOf(putResultOf(result));
    case "append":
      return appendedOf(operation.prefix, result);
    case "increment":
      return incrementedOf(result);
    case "get": {
      if (operation.revision !== undefined) {
        const { entry } = entryAtOf(result);
        return entry && scope.entry(entry);
      }
      return foundOf(scope, operation.key, scope.key(operation.key), result);
    }
    case "delete":
      return deletedOf(result);
    case "page":
      return decodedPage(scope, { keysOnly: operation.keysOnly }, wirePageOf(scope, operation, result));
    case "count": {
      const { count, next } = countedOf(result);
      return { count, more: next !== null };
    }
    case "deleteRange": {
      const { deleted, revision } = deletedRangeOf(result);
      return asResult({ deleted, revision: BigInt(revision) });
    }
    case "txn":
      return resultOf(scope, operation, result);
    default:
      return assertNever(operation);
  }
}

type BuilderMethod = "if" | "do" | "else";

/**
 * Refuses the commit of a program that treats the immutable `Txn` as a mutable builder, and so would lose the
 * operations or conditions that it has "added". Several transactions may still be derived from a common one.
 * A node in the tree of derived transactions. It refers only to its parent, and so keeps no transaction alive.
 */
class Lineage {
  readonly #origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null;
  /** How many results of each method have not led to a commit. */
  readonly #uncommitted: Record<BuilderMethod, number> = { if: 0, do: 0, else: 0 };
  /** How many results of `if` were neither extended nor committed. */
  #looseConditions = 0;
  #isTouched = false;
  #isCommitted = false;

  constructor(origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null = null) {
    this.#origin = origin;
  }

  derive(method: BuilderMethod): Lineage {
    this.#touch();
    this.#uncommitted[method]++;
    if (method === "if") this.#looseConditions++;
    return new Lineage({ parent: this, method });
  }

  /** Called when the transaction is committed, alone or nested. @throws QuorateError INVALID_ARGUMENT */
  use(): void {
    this.#touch();
    for (const method of ["if", "do", "else"] as const) if (this.#uncommitted[method] > 0) refuse(method);
    // As in `txn.if(c); txn.do(o).commit()`. Other siblings are usually alternatives, or are committed later.
    for (let origin = this.#origin; origin; origin = origin.parent.#origin)
      if (origin.method !== "if" && origin.parent.#looseConditions > 0) refuse("if");
    for (let node: Lineage = this; node.#origin && !node.#isCommitted; node = node.#origin.parent) {
      node.#isCommitted = true;
      node.#origin.parent.#uncommitted[node.#origin.method]--;
    }
  }

  #touch(): void {
    if (!this.#isTouched && this.#origin?.method === "if") this.#origin.parent.#looseConditions--;
    this.#isTouched = true;
  }
}

function refuse(method: BuilderMethod): never {
  const advice = `chain the calls, as in txn.${method}(...list).commit(), and build only what you commit`;
  throw invalidCall(method, `returns a new transaction, but this commit lacks that addition; ${advice}`);
}
