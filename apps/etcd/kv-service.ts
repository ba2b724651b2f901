/**
 * etcd's `KV` service. A request becomes one store command, and takes one round trip to the cluster. Only ranges
 * above 256 KiB or 10,000 keys take more.
 */
import type Long from "long";
import { decodeStoreResult, type StoreCommand, type StoreResult } from "../../protocol/store/store-commands.ts";
import type { Call, StreamCall } from "./calls.ts";
import type { WithEncodedEntries } from "./encoded-entries.ts";
import { codeOf, failAfterWrite } from "./errors.ts";
import { boundsOf } from "./key-range.ts";
import type {
  Answer,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "./messages.ts";
import { AtRevision, pageCommand } from "./moment.ts";
import { numberOf, readRevisionOf } from "./numbers.ts";
import {
  deleteOperation,
  hasChanged,
  isPlainRange,
  keyValueOf,
  limitOf,
  type Operation,
  putOperation,
  rangeOperation,
  revisionOf,
} from "./operations.ts";
import { PlainRanges } from "./plain-ranges.ts";
import { writeRelease } from "./queue-writes.ts";
import { as, type ReadOptions, type Store } from "./store.ts";
import { together } from "./together.ts";
import { executeTransaction } from "./transaction.ts";

export class KvService {
  readonly #store: Store;
  readonly #plainRanges: PlainRanges;

  constructor(store: Store) {
    this.#store = store;
    this.#plainRanges = new PlainRanges(store);
  }

  async range(request: RangeRequest, call: Pick<Call, "signal">): Promise<RangeResponse & WithEncodedEntries> {
    const asked = readRevisionOf(request.revision);
    this.#store.compaction.requireKept(asked);
    const { serializable } = request;
    if (asked === 0 && !serializable) await this.#store.compaction.beforeRead();
    const [{ revision, fields }, newest] = await Promise.all([
      isPlainRange(request)
        ? this.#plainRanges.read(request, call)
        : this.#execute(rangeOperation(request), { serializable }),
      asked > 0 ? this.#store.compaction.refresh({ serializable }) : 0,
    ]);
    // A Compact may have finished meanwhile, and the header may already show a later write.
    this.#store.compaction.requireKept(asked);
    // The header has the revision of the entries, because many clients start a watch there and must not miss changes.
    // As in etcd, only a read at an older revision reports the newest revision.
    return { header: this.#store.header(Math.max(revision, newest)), ...fields };
  }

  /** Sends a range in parts, all from one revision. Only the last part has `header`, `more` and `count`. */
  async rangeStream(
    requests: AsyncIterable<RangeRequest>,
    { signal, send }: StreamCall<{ readonly range_response: Partial<RangeResponse> }>,
  ): Promise<void> {
    for await (const request of requests) {
      if (!isPlainRange(request)) return send({ range_response: await this.range(request, { signal }) });
      const store = this.#store;
      const options = { serializable: request.serializable, signal };
      const wanted = {
        bounds: boundsOf(request),
        limit: limitOf(request),
        reverse: false,
        keysOnly: request.keys_only,
      };
      const asked = readRevisionOf(request.revision);
      if (asked === 0 && !request.serializable) await store.compaction.beforeRead();
      const newest = asked > 0 ? store.header(await store.compaction.refresh(options)) : null;
      store.compaction.requireKept(asked);
      const first = as("pageAt", await store.read(pageCommand(wanted, asked), options));
      store.compaction.requireKept(asked);
      const header = newest ?? store.header(first.revision);
      const state = new AtRevision(store, first.revision, options);
      let count = 0;
      for await (const page of state.pages(wanted, first)) {
        count += page.entries.length;
        const kvs = page.entries.map(keyValueOf);
        if (page.next === null || count === wanted.limit) {
          const rest = await state.count(wanted.bounds, { ...page, type: "counted", count: 0 });
          return send({ range_response: { header, kvs, more: rest > 0, count: count + rest } });
        }
        if (kvs.length > 0) await send({ range_response: { kvs } });
        store.compaction.requireKept(first.revision);
      }
    }
  }

  async put(request: PutRequest): Promise<PutResponse> {
    const { revision, fields } = await this.#execute(putOperation(request));
    return { header: this.#store.header(revision), ...fields };
  }

  /**
   * With the signal, a cancelled deletion is not sent after an outage. It could then release a lock that was taken
   * again.
   */
  async deleteRange(request: DeleteRangeRequest, { signal }: Call): Promise<DeleteRangeResponse> {
    const operation = deleteOperation(request);
    if (operation.commands[0]?.type === "deleteRange") return this.#deleteInSteps(request, signal);
    try {
      const { revision, fields } = await this.#execute(operation, { signal });
      return { header: this.#store.header(revision), ...fields };
    } catch (error) {
      // The range has more keys than one revision can delete.
      if (codeOf(error) !== "TXN_TOO_LARGE") throw error;
      return this.#deleteInSteps(request, signal);
    }
  }

  async txn(request: TxnRequest, call: Call): Promise<TxnResponse> {
    return await executeTransaction(this.#store, request, call);
  }

  async compact({ revision }: { readonly revision: Long }): Promise<Answer> {
    await this.#store.compaction.compact(numberOf(revision));
    return { header: this.#store.header() };
  }

  async #deleteInSteps(request: DeleteRangeRequest, signal: AbortSignal): Promise<DeleteRangeResponse> {
    const store = this.#store;
    const { from, to } = boundsOf(request);
    let deleted = 0;
    const prev_kvs: KeyValue[] = [];
    for (let next = from; ;) {
      const step = await store
        .write({ type: "deleteRange", from: next, to }, deleted > 0 ? {} : { signal })
        .then((result) => as("deletedRange", result))
        .catch(deleted > 0 ? failAfterWrite : undefined);
      deleted += step.deleted;
      if (request.prev_kv && step.deleted > 0) {
        const before = new AtRevision(store, step.revision - 1);
        for (const entry of await before.all({ from: next, to: step.next ?? to }, false).catch(failAfterWrite))
          prev_kvs.push(keyValueOf(entry));
      }
      if (step.next === null) return { header: store.header(step.revision), deleted, prev_kvs };
      next = step.next;
    }
  }

  /** Runs an operation. If it has several commands, they are sent as one transaction. */
  async #execute<R>(
    { commands, changes, answer }: Operation<R>,
    options: ReadOptions = {},
  ): Promise<{ readonly revision: number; readonly fields: Omit<R, "header"> }> {
    const store = this.#store;
    const [first, ...more] = commands;
    const command: StoreCommand = first && more.length === 0 ? first : together(...commands);
    const last = commands.at(-1);
    const write = (): Promise<StoreResult> =>
      last?.type === "delete"
        ? writeRelease(store, { keys: [last.key], command }, options)
        : store.write(command, options);
    const result = await (changes ? write() : store.read(command, options));
    const results: readonly StoreResult[] = result.type === "txn" ? result.results.map(decodeStoreResult) : [result];
    const revision = revisionOf(result);
    // An operation's reads precede its writes, so if it changed anything, the reads saw the previous revision.
    const seen = results.some(hasChanged) ? revision - 1 : revision;
    try {
      return { revision, fields: await answer(results, new AtRevision(store, seen, options)) };
    } catch (error) {
      if (results.some(hasChanged)) failAfterWrite();
      throw error;
    }
  }
}
