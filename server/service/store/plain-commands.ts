/**
 * Executes put, cas, delete, get and range outside transactions, directly on the store. Of the batch work limits
 * (work.ts), only bytes read applies, to ranges from level 7 on.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { RANGE_BYTES_MAX, RANGE_ENTRIES_MAX } from "../../../protocol/base/limits.ts";
import type { Result, WireEntry } from "../../../protocol/store/commands.ts";
import { type StoreCommandOf, storeCommandSchema } from "../../../protocol/store/store-commands.ts";
import type { Store } from "./contract.ts";
import { conditionHolds, conflict, keyFault, valueFault } from "./refusal.ts";
import type { Work } from "./work.ts";

const PLAIN_TAGS: readonly (number | undefined)[] = (["put", "cas", "delete", "get"] as const).map(
  (type) => storeCommandSchema.tags[type],
);

/** Whether the bytes begin like a command on one key that counts no work. */
export function isPlain(command: Uint8Array): boolean {
  return PLAIN_TAGS.includes(command[1]);
}

export class PlainCommands {
  readonly #store: Store;
  readonly #level: () => number;

  constructor(store: Store, level: () => number) {
    this.#store = store;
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

  get(command: StoreCommandOf<"get">): Result {
    const fault = keyFault(command.key);
    if (fault) return fault;
    const present = this.#store.find(latin1(command.key));
    if (!present) return { type: "absent", revision: this.#store.revision };
    const { createRevision, modRevision, version } = present;
    return { type: "found", value: present.value(), createRevision, modRevision, version };
  }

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
