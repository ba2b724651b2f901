/**
 * Executes put, cas, delete, get and range outside transactions, directly on the store. Of the batch work limits
 * (work.ts), only bytes read applies, to ranges from level 7 on.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { RANGE_BYTES_MAX, RANGE_ENTRIES_MAX } from "../../../protocol/base/limits.ts";
import { recall } from "../../../protocol/base/memo.ts";
import type { Result, WireEntry } from "../../../protocol/store/commands.ts";
import { encodeStoreResult, type StoreCommandOf, storeCommandSchema } from "../../../protocol/store/store-commands.ts";
import type { ValueCache } from "../value-cache.ts";
import type { Store } from "./contract.ts";
import { conditionHolds, conflict, keyFault, valueFault } from "./refusal.ts";
import type { Work } from "./work.ts";

/** Larger responses are not cached, because caching would save little of their cost. */
const ANSWER_BYTES_MAX = 4 * 1024;

const PLAIN_TAGS: readonly (number | undefined)[] = (["put", "cas", "delete", "get"] as const).map(
  (type) => storeCommandSchema.tags[type],
);

/** Whether the bytes begin like a command on one key that counts no work. */
export function isPlain(command: Uint8Array): boolean {
  return PLAIN_TAGS.includes(command[1]);
}

/** The answer for a missing key has the store's revision, so any write would outdate it. */
function isCacheable(answer: Result | Uint8Array): boolean {
  return ArrayBuffer.isView(answer) && answer.length <= ANSWER_BYTES_MAX;
}

export class PlainCommands {
  readonly #store: Store;
  readonly #answers: ValueCache;
  readonly #level: () => number;

  /**
   * `answers` caches the encoded answers to `get`. Its owner must delete a key's answer whenever the key is written.
   */
  constructor(store: Store, answers: ValueCache, level: () => number) {
    this.#store = store;
    this.#answers = answers;
    this.#level = level;
  }

  put(keyBytes: Uint8Array, value: Uint8Array, condition: number | null): Result {
    const fault = keyFault(keyBytes) ?? valueFault(value, this.#level());
    if (fault) return fault;
    const key = latin1(keyBytes);
    const present = this.#store.find(key);
    if (!conditionHolds(condition, present)) return conflict(present);
    const modRevision = this.#store.commit([{ key, value, lease: "" }]);
    const createRevision = present?.createRevision ?? modRevision;
    return { type: "written", createRevision, modRevision, version: (present?.version ?? 0) + 1 };
  }

  delete(command: StoreCommandOf<"delete">): Result {
    const fault = keyFault(command.key);
    if (fault) return fault;
    const key = latin1(command.key);
    const present = this.#store.find(key);
    if (!conditionHolds(command.ifRevision, present)) return conflict(present);
    if (!present) return { type: "absent", revision: this.#store.revision };
    return { type: "deleted", revision: this.#store.commit([{ key, value: null, lease: "" }]) };
  }

  /** Returns an encoded response if the key exists. */
  get(command: StoreCommandOf<"get">): Result | Uint8Array {
    const fault = keyFault(command.key);
    if (fault) return fault;
    return recall(this.#answers, latin1(command.key), this.#answer, isCacheable);
  }

  readonly #answer = (key: string): Result | Uint8Array => {
    const present = this.#store.find(key);
    if (!present) return { type: "absent", revision: this.#store.revision };
    const { createRevision, modRevision, version } = present;
    return encodeStoreResult({ type: "found", value: present.value(), createRevision, modRevision, version });
  };

  range(command: StoreCommandOf<"range">, work: Work): Result {
    const from = latin1(command.from);
    const to = command.to === null ? null : latin1(command.to);
    const limit = command.limit === 0 ? RANGE_ENTRIES_MAX : Math.min(command.limit, RANGE_ENTRIES_MAX);
    const entries: WireEntry[] = [];
    const page = (more: boolean): Result => ({ type: "page", revision: this.#store.revision, more, entries });
    const limited = this.#level() >= SINCE.metering;
    let bytes = 0;
    for (const [key, present] of this.#store.scan({ from, to, reverse: command.reverse })) {
      const { createRevision, modRevision, version } = present;
      if (entries.length === limit) return page(true);
      const value = command.keysOnly ? null : limited ? work.read(present) : present.value();
      bytes += key.length + (value?.length ?? 0);
      if (entries.length > 0 && bytes > RANGE_BYTES_MAX) return page(true);
      work.listed(key);
      entries.push({ key: bytesOf(key), value, createRevision, modRevision, version });
    }
    return page(false);
  }
}
