/** Hands each stored entry to the part of the state that owns it, before anything is executed (protocol section 6). */
import { latin1Part } from "../../protocol/base/bytes.ts";
import { decoded, Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { wideKeyOf } from "./service-space.ts";
import { GRANT_SPACE, isStoreEntry, NAME_SPACE, RECORD_SPACE, SERVICE_SPACE, WIDE_SPACE } from "./state.ts";
import type { StateParts } from "./state-parts.ts";
import type { ChangeListener } from "./store/contract.ts";

type Parts = Pick<StateParts, "clients" | "grants" | "level" | "names" | "record" | "service" | "singles" | "state">;

export class StateLoader {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Call this before `load`. Returns false if the service does not report its changes. */
  listen(listener: ChangeListener): boolean {
    this.#parts.service.listen?.(listener);
    return this.#parts.service.listen !== undefined;
  }

  /**
   * All entries must be loaded, in key order, before any other call, except those that `savedIndex` has restored.
   * @throws QuorateError STORAGE_DAMAGED when no group ever contained such an entry
   */
  load(key: string, value: Uint8Array): void {
    const { grants, level, service, state } = this.#parts;
    state.loaded(key, value);
    try {
      if (key.startsWith(SERVICE_SPACE)) service.load(latin1Part(key, SERVICE_SPACE.length), value);
      else if (key.startsWith(GRANT_SPACE)) grants.load(key, value);
      else if (level.inForce >= SINCE.store && isStoreEntry(key)) this.#loadNamed(key, value);
      else if (level.inForce >= SINCE.wideKeys && key.startsWith(WIDE_SPACE)) service.load(wideKeyOf(key), value);
      else this.#loadOwn(key, value);
    } catch (cause) {
      if (!(cause instanceof Malformed)) throw cause;
      const message = "the stored state contains an invalid entry; rebuild it from the journal or from peers";
      const detail = { store: "state", key: [...key].map((byte) => byte.charCodeAt(0)) };
      throw new QuorateError("STORAGE_DAMAGED", message, detail, cause);
    }
  }

  /**
   * Loads the next entries, except *strays*: deleted entries that have reappeared on a disk (decision 050). Returns
   * their keys, which the caller must delete again. @throws like `load`
   */
  loadPage(entries: readonly (readonly [key: string, value: Uint8Array])[]): string[] {
    const strays: string[] = [];
    for (const { 0: key, 1: value } of entries) {
      if (this.isStray(key)) strays.push(key);
      else this.load(key, value);
    }
    this.#parts.state.cache.trim();
    return strays;
  }

  /** Optional, after the last entry. */
  finish(): void {
    this.#parts.service.buildKeyTrees?.();
  }

  #loadOwn(key: string, value: Uint8Array): void {
    const { clients, names, record, singles } = this.#parts;
    const level = this.#parts.level.inForce;
    const single = singles.get(key);
    if (single && level >= single.level) single.part.load(value);
    else if (level >= SINCE.statementRecord && key.startsWith(RECORD_SPACE)) record.load(key, value);
    else if (level >= SINCE.names && key.startsWith(NAME_SPACE)) names.load(key, value);
    else clients.stored.load(key, value);
  }

  #loadNamed(name: string, value: Uint8Array): void {
    if (!this.#parts.service.loadNamed) throw new Malformed("STORED_KEY");
    this.#parts.service.loadNamed(name, value);
  }

  /**
   * Whether this entry was deleted and has reappeared, judging by the entries loaded so far (decision 050). Do not load
   * such an entry.
   */
  isStray(key: string): boolean {
    if (key.startsWith(SERVICE_SPACE) || key.startsWith(WIDE_SPACE) || isStoreEntry(key)) return false;
    const stray = decoded(() => this.#parts.clients.stored.isStray(key));
    return stray === true;
  }
}
