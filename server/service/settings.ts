/**
 * The replicated settings, which administrators change with a statement of the same name (protocol section 2). A change applies from the
 * next request on. A setting has an entry only after its first change, and the entry holds the body of the statement.
 */
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, SINCE } from "../../protocol/base/levels.ts";
import { HISTORY_LIMITS } from "../../protocol/base/limits.ts";
import {
  type AdministrationResult,
  administrationRefused,
  type StatementType,
} from "../../protocol/ordering/administration.ts";
import {
  decodeClientEncryption,
  decodeClientLimit,
  decodeRetention,
  encodeClientEncryption,
  encodeClientLimit,
  encodeRetention,
  type Retention,
} from "../../protocol/ordering/settings.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export interface Definition<T> {
  readonly entry: string;
  /** Below this level, neither the statement nor the entry exists. */
  readonly level: number;
  readonly encode: (value: T) => Uint8Array;
  /** @throws Malformed */
  readonly decode: (bytes: Uint8Array) => T;
  /** The refusal of a body that cannot be decoded. Like every text of a result, it is fixed by its level. */
  readonly malformed: string;
  /** Why a statement may not set this value, or null. A stored value is not checked, because an earlier level may have allowed it. */
  readonly fault?: (value: T, level: number) => string | null;
}

export const SETTINGS = {
  /** The greatest number of clients (protocol section 3). */
  limit: {
    entry: `${META_SPACE}maxClients`,
    level: SINCE.clientEviction,
    encode: encodeClientLimit,
    decode: decodeClientLimit,
    malformed: "the bytes are no limit",
  },
  /** How much history the service keeps (docs/internals/store.md, "History"). */
  history: {
    entry: `${META_SPACE}history`,
    level: SINCE.store,
    encode: encodeRetention,
    decode: decodeRetention,
    malformed: "the bytes say of no history how much to keep",
    fault: retentionFault,
  },
  /** Whether clients must encrypt. Each replica's gateway enforces it (protocol section 2, "Encryption"). */
  encryption: {
    entry: `${META_SPACE}encryption`,
    level: SINCE.encryption,
    encode: encodeClientEncryption,
    decode: decodeClientEncryption,
    malformed: "the bytes do not say whether clients must encrypt",
  },
} as const;

/** With less history, watches could fall behind it and end. */
function retentionFault(retention: Retention, level: number): string | null {
  const { seconds, changes, bytes } = HISTORY_LIMITS;
  const isTooLow = retention.seconds < seconds.min || retention.changes < changes.min || retention.bytes < bytes.min;
  if (level < SINCE.historyMinimum || !isTooLow) return null;
  return `the history must keep at least ${seconds.min} seconds, ${changes.min} changes and ${bytes.min} bytes`;
}

/** The level that introduced a type of statement. */
export function levelOfStatement(type: StatementType): number {
  if (type === "name") return SINCE.names;
  if (type === "move") return SINCE.leaderMove;
  const definitions: Partial<Record<StatementType, { readonly level: number }>> = SETTINGS;
  return definitions[type]?.level ?? FOUNDING_LEVEL;
}

export class Setting<T> {
  readonly definition: Definition<T>;
  readonly #changed: (value: T) => void;
  #value: T;
  #dirty = false;

  /** `changed` gets each value that is loaded or set, but not the initial one. */
  constructor(definition: Definition<T>, initial: T, changed: (value: T) => void = () => {}) {
    this.definition = definition;
    this.#value = initial;
    this.#changed = changed;
  }

  get value(): T {
    return this.#value;
  }

  /** Carries out the statement with this body. */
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
