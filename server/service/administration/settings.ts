/**
 * The replicated settings, which administrators change with a statement of the same name (protocol section 2). A change
 * applies from the next request on. A setting's entry holds the body of the last such statement, if any.
 */
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { HISTORY_LIMITS } from "../../../protocol/base/limits.ts";
import { STATEMENTS, type StatementDefinition } from "../../../protocol/governance/statements.ts";
import { type AdministrationResult, administrationRefused } from "../../../protocol/ordering/administration.ts";
import type { Retention } from "../../../protocol/ordering/settings.ts";
import { META_SPACE, type ReplicatedState } from "../state.ts";

export interface Definition<T> extends StatementDefinition<T> {
  /** The entry's key. It exists only from the statement's level on. */
  readonly entry: string;
  /** The error text for an undecodable body. Replicas agree on it, so it must not change. */
  readonly malformed: string;
  /**
   * Why a statement may not set this value, or null. A stored value is not checked, because an earlier level may have
   * allowed it.
   */
  readonly fault?: (value: T, level: number) => string | null;
}

export const SETTINGS = {
  /** The maximum number of clients (protocol section 3). */
  limit: {
    ...STATEMENTS.limit,
    entry: `${META_SPACE}maxClients`,
    malformed: "the bytes are no limit",
  },
  /** How much history the service keeps (docs/internals/store.md, "History"). */
  history: {
    ...STATEMENTS.history,
    entry: `${META_SPACE}history`,
    malformed: "the bytes say of no history how much to keep",
    fault: retentionFault,
  },
  /** Whether clients must encrypt. Each replica's gateway enforces it (protocol section 2, "Encryption"). */
  encryption: {
    ...STATEMENTS.encryption,
    entry: `${META_SPACE}encryption`,
    malformed: "the bytes do not say whether clients must encrypt",
  },
} as const;

/**
 * Why the retention is invalid, or null. It has a minimum, because watches could otherwise fall behind compaction and
 * fail.
 */
function retentionFault(retention: Retention, level: number): string | null {
  const { seconds, changes, bytes } = HISTORY_LIMITS;
  const isTooLow = retention.seconds < seconds.min || retention.changes < changes.min || retention.bytes < bytes.min;
  if (level < SINCE.historyMinimum || !isTooLow) return null;
  return `the history must keep at least ${seconds.min} seconds, ${changes.min} changes and ${bytes.min} bytes`;
}

export class Setting<T> {
  readonly definition: Definition<T>;
  readonly #changed: (value: T) => void;
  #value: T;
  #dirty = false;

  /** `changed` is called with each value that is loaded or set, but not the initial one. */
  constructor(definition: Definition<T>, initial: T, changed: (value: T) => void = () => {}) {
    this.definition = definition;
    this.#value = initial;
    this.#changed = changed;
  }

  get value(): T {
    return this.#value;
  }

  change(body: Uint8Array, level: number): AdministrationResult {
    const { decode, malformed, fault } = this.definition;
    const value = decoded(() => decode(body));
    if (isRejection(value)) return administrationRefused("INVALID_ARGUMENT", `${malformed} (${value.code})`);
    const message = fault?.(value, level);
    if (message) return administrationRefused("INVALID_ARGUMENT", message);
    this.#set(value);
    this.#dirty = true;
    return { type: "executed" };
  }

  /** @throws Malformed */
  load(bytes: Uint8Array): void {
    this.#set(this.definition.decode(bytes));
  }

  writeChanges(state: ReplicatedState): void {
    if (this.#dirty) state.set(this.definition.entry, this.definition.encode(this.#value));
    this.#dirty = false;
  }

  #set(value: T): void {
    this.#value = value;
    this.#changed(value);
  }
}
