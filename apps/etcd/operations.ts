/**
 * Converts etcd's key requests to store commands, and their results to etcd responses. An operation runs
 * alone or in a transaction.
 */
import { EMPTY } from "../../protocol/base/bytes.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommand, StoreEntry, StoreResult } from "../../protocol/store/store-commands.ts";
import { invalidSort, keyNotFound, leaseProvided, tooLarge, valueProvided } from "./errors.ts";
import { type Bounds, boundsOf, isSingle, only, requireKey } from "./key-range.ts";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "./messages.ts";
import { type Moment, pageCommand } from "./moment.ts";
import { leaseBytes, leaseNumber, numberOf, readRevisionOf } from "./numbers.ts";
import { as } from "./store.ts";

export interface Operation<R> {
  /** Executed at one revision, in this order. Reads come before writes. */
  readonly commands: readonly StoreCommand[];
  /** The keys that it may change; null for a read. */
  readonly changes: Bounds | null;
  /** `moment` is the state that its reads saw. @throws EtcdError, QuorateError */
  answer(results: readonly StoreResult[], moment: Moment): Promise<Omit<R, "header">>;
}

/** The values of the fields `sort_order` and `sort_target`. */
const SORT = { NONE: 0, ASCEND: 1, DESCEND: 2 } as const;
const TARGET = { KEY: 0, VERSION: 1, CREATE: 2, MOD: 3, VALUE: 4 } as const;

const COMPARE: Readonly<Record<number, (a: StoreEntry, b: StoreEntry) => number>> = {
  [TARGET.KEY]: (a, b) => Buffer.compare(a.key, b.key),
  [TARGET.VERSION]: (a, b) => a.version - b.version,
  [TARGET.CREATE]: (a, b) => a.createRevision - b.createRevision,
  [TARGET.MOD]: (a, b) => a.modRevision - b.modRevision,
  [TARGET.VALUE]: (a, b) => Buffer.compare(a.value ?? EMPTY, b.value ?? EMPTY),
};

export function keyValueOf({ key, value, createRevision, modRevision, version, lease }: StoreEntry): KeyValue {
  return {
    key,
    create_revision: createRevision,
    mod_revision: modRevision,
    version,
    value: value ?? undefined,
    lease: lease.length === 0 ? undefined : leaseNumber(lease),
  };
}

/** @throws EtcdError */
export function rangeOperation(request: RangeRequest): Operation<RangeResponse> {
  const bounds = boundsOf(request);
  const { sort_order: order, sort_target: target } = request;
  if (order < SORT.NONE || order > SORT.DESCEND || !COMPARE[target]) throw invalidSort();
  const revision = readRevisionOf(request.revision);
  if (request.count_only) return countOperation(bounds, revision);
  const filter = filterOf(request);
  if (isSingle(request)) {
    return {
      commands: [{ type: "getAt", key: bounds.from, revision }],
      changes: null,
      async answer([result]) {
        const { entry } = as("entryAt", result);
        const kvs = entry && filter(entry) ? [shown(entry, request)] : [];
        return { kvs, more: false, count: entry ? 1 : 0 };
      },
    };
  }
  const limit = limitOf(request);
  // The store can only order by key and stop at a limit. Any other order, or a filter, needs the whole range.
  const isStoreOrder = target === TARGET.KEY && filter === everything;
  const wanted = {
    bounds,
    // Read one extra entry to learn whether the range has more.
    limit: isStoreOrder ? limit + 1 : Number.POSITIVE_INFINITY,
    reverse: isStoreOrder && order === SORT.DESCEND,
    keysOnly: request.keys_only && target !== TARGET.VALUE,
  };
  const page = pageCommand(wanted, revision);
  const counts = wanted.limit < Number.POSITIVE_INFINITY;
  return {
    commands: counts ? [page, { type: "count", ...bounds, revision }] : [page],
    changes: null,
    async answer([first, counted], moment) {
      const state = moment.at(revision);
      const read = await state.entries(wanted, as("pageAt", first));
      const count = counts && read.length > limit ? await state.count(bounds, as("counted", counted)) : read.length;
      let entries = filter === everything ? read : read.filter(filter);
      const compare = COMPARE[target];
      if (!isStoreOrder && compare) {
        const sign = order === SORT.DESCEND ? -1 : 1;
        entries = entries.toSorted((a, b) => sign * compare(a, b));
      }
      const more = entries.length > limit;
      const kvs = (more ? entries.slice(0, limit) : entries).map((entry) => shown(entry, request));
      return { kvs, more, count };
    },
  };
}

export function limitOf({ limit }: RangeRequest): number {
  return numberOf(limit) > 0 ? numberOf(limit) : Number.POSITIVE_INFINITY;
}

/** Whether the store can page the range directly: ascending by key, and unfiltered. */
export function isPlainRange(request: RangeRequest): boolean {
  const isInOrder =
    request.sort_target === TARGET.KEY && (request.sort_order === SORT.NONE || request.sort_order === SORT.ASCEND);
  return isInOrder && !request.count_only && !isSingle(request) && filterOf(request) === everything;
}

function countOperation(bounds: Bounds, revision: number): Operation<RangeResponse> {
  return {
    commands: [{ type: "count", ...bounds, revision }],
    changes: null,
    async answer([result], moment) {
      return { kvs: [], more: false, count: await moment.at(revision).count(bounds, as("counted", result)) };
    },
  };
}

function shown(entry: StoreEntry, { keys_only }: RangeRequest): KeyValue {
  return keyValueOf(keys_only ? { ...entry, value: null } : entry);
}

const everything = (_: StoreEntry): boolean => true;

/** Selects entries by their revisions; a bound of 0 is no bound. */
function filterOf(request: RangeRequest): (entry: StoreEntry) => boolean {
  const from = { mod: numberOf(request.min_mod_revision), create: numberOf(request.min_create_revision) };
  const to = { mod: numberOf(request.max_mod_revision), create: numberOf(request.max_create_revision) };
  if (from.mod === 0 && from.create === 0 && to.mod === 0 && to.create === 0) return everything;
  const within = (revision: number, min: number, max: number): boolean =>
    (min === 0 || revision >= min) && (max === 0 || revision <= max);
  return ({ modRevision, createRevision }) =>
    within(modRevision, from.mod, to.mod) && within(createRevision, from.create, to.create);
}

/** @throws EtcdError */
export function putOperation(request: PutRequest): Operation<PutResponse> {
  const key = requireKey(request.key);
  if (request.ignore_value && request.value.length > 0) throw valueProvided();
  if (request.ignore_lease && !request.lease.isZero()) throw leaseProvided();
  if (request.value.length > VALUE_BYTES_MAX) throw tooLarge();
  const put = putCommand(request, key);
  return {
    commands: request.prev_kv ? [{ type: "getAt", key, revision: 0 }, put] : [put],
    changes: only(key),
    async answer(results) {
      // The client wants to keep the value or lease of a key that does not exist.
      if (results.at(-1)?.type === "conflict") throw keyNotFound();
      as("written", results.at(-1));
      if (!request.prev_kv) return {};
      const { entry } = as("entryAt", results[0]);
      return entry ? { prev_kv: keyValueOf(entry) } : {};
    },
  };
}

function putCommand({ value, lease, ignore_value, ignore_lease }: PutRequest, key: Uint8Array): StoreCommand {
  if (!ignore_value && !ignore_lease && lease.isZero()) return { type: "put", key, value, ifRevision: null };
  return {
    type: "set",
    key,
    value: ignore_value ? null : value,
    lease: ignore_lease ? null : lease.isZero() ? EMPTY : leaseBytes(lease),
    ifRevision: null,
  };
}

/** @throws EtcdError */
export function deleteOperation(request: DeleteRangeRequest): Operation<DeleteRangeResponse> {
  const bounds = boundsOf(request);
  if (isSingle(request)) return deleteKeyOperation(request, bounds);
  const wanted = { bounds, limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly: false };
  const remove = { type: "deleteRange", ...bounds } as const;
  return {
    commands: request.prev_kv ? [pageCommand(wanted, 0), remove] : [remove],
    changes: bounds,
    async answer(results, moment) {
      const { deleted } = as("deletedRange", results.at(-1));
      if (!request.prev_kv) return { deleted, prev_kvs: [] };
      const entries = await moment.entries(wanted, as("pageAt", results[0]));
      return { deleted, prev_kvs: entries.map(keyValueOf) };
    },
  };
}

function deleteKeyOperation({ prev_kv }: DeleteRangeRequest, bounds: Bounds): Operation<DeleteRangeResponse> {
  const key = bounds.from;
  const remove = { type: "delete", key, ifRevision: null } as const;
  return {
    commands: prev_kv ? [{ type: "getAt", key, revision: 0 }, remove] : [remove],
    changes: bounds,
    async answer(results) {
      const last = results.at(-1);
      const deleted = last?.type === "absent" ? 0 : as("deleted", last) && 1;
      const entry = prev_kv ? as("entryAt", results[0]).entry : null;
      return { deleted, prev_kvs: entry ? [keyValueOf(entry)] : [] };
    },
  };
}

export function hasChanged(result: StoreResult): boolean {
  return (
    result.type === "written" || result.type === "deleted" || (result.type === "deletedRange" && result.deleted > 0)
  );
}

export function revisionOf(result: StoreResult): number {
  if (result.type === "written") return result.modRevision;
  return "revision" in result ? result.revision : 0;
}
