/**
 * Opens a data directory: creates or checks both stores, and compares them (docs/internals/formats.md, "Founding" and
 * "At open"). A damaged store is set aside and replaced. With a new journal the replica is *forgotten*, because it may
 * have voted (protocol section 4, "Lost journal"), unless the directory has only the marker file of `kv init`.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ByteStore } from "../base/byte-store.ts";
import type { Founding, Repair, Storage } from "../base/contract.ts";
import { foundJournal, rebaseJournal, StoredJournal } from "../journal/journal.ts";
import { JOURNAL_FORMAT, JOURNAL_FORMAT_FILES } from "../journal/records.ts";
import { readRecord, type Scan, scanJournal } from "../journal/scan.ts";
import { STATE_FORMAT_FILES } from "../state/records.ts";
import { StoredState } from "../state/state.ts";
import { type Directory, resumeInstall } from "./directory.ts";
import { OpenedStorage } from "./opened-storage.ts";
import type { Recovered } from "./recovered.ts";

export interface OpenOptions {
  readonly founding: Founding;
  readonly crypto: Crypto;
  /** The stores that `kv recover` has set aside since the last open. */
  readonly recovered?: Recovered;
}

/** Closes everything again if it fails. @throws QuorateError like `OpenStorage` */
export async function openDirectory(directory: Directory, options: OpenOptions): Promise<Storage> {
  const opening = new Opening(directory, options);
  try {
    return await opening.run();
  } catch (error) {
    await opening.close();
    const { repairs } = opening;
    if (repairs.length === 0 || !(error instanceof QuorateError)) throw error;
    // Attach the repairs, because the next open only sees that a store is missing.
    throw new QuorateError(error.code, error.message, { ...error.detail, repairs }, error.cause);
  }
}

/** The lowest format of a journal that begins after this state. */
function journalFormatAfter(state: StoredState): number {
  return state.format >= STATE_FORMAT_FILES ? JOURNAL_FORMAT_FILES : JOURNAL_FORMAT;
}

class Opening {
  readonly #directory: Directory;
  readonly #options: OpenOptions;
  readonly repairs: Repair[] = [];
  #marked = false;
  #journal: ByteStore | null = null;
  #state: ByteStore | null = null;

  constructor(directory: Directory, options: OpenOptions) {
    this.#directory = directory;
    this.#options = options;
  }

  async run(): Promise<Storage> {
    const { founding, crypto } = this.#options;
    const marker = await this.#directory.marker();
    if (marker && marker.cluster !== founding.cluster) {
      throw new QuorateError(
        "CLUSTER_MISMATCH",
        "the data directory was prepared for a different cluster; check dataDir and the cluster file of this replica",
        { field: "cluster" },
      );
    }
    this.#marked = marker !== null;
    const found = await this.#openJournal();
    // The journal's lock is held, so no other server can interfere.
    await resumeInstall(this.#directory, crypto);
    const hadState = await this.#directory.exists("state");
    let state = await this.#openState();
    const known = found && (await this.#rebased(found, state));
    const { scan, sound } = known ? await this.#checkTogether(known, state) : { scan: null, sound: true };
    if (!sound) state = await this.#loadState();
    const remembered = scan ?? (await this.#found(state));
    if (state.installNote) await state.removeInstallNote();
    if (this.#marked) await this.#directory.removeMarker();
    if (scan && !hadState && scan.held.last > 0) {
      this.#missing("state", "the state is missing");
    }
    const journal = new StoredJournal(this.#journalStore, crypto, remembered);
    return new OpenedStorage({
      directory: this.#directory,
      crypto,
      journal,
      state,
      stores: { journal: this.#journalStore, state: this.#stateStore },
      repairs: this.repairs,
    });
  }

  async close(): Promise<void> {
    await this.#journal?.close();
    await this.#state?.close();
  }

  get #journalStore(): ByteStore {
    return this.#journal as ByteStore;
  }

  get #stateStore(): ByteStore {
    return this.#state as ByteStore;
  }

  /** Null if a new journal must be created. */
  async #openJournal(): Promise<Scan | null> {
    const { founding, crypto } = this.#options;
    try {
      const store = await this.#directory.open("journal");
      this.#journal = store;
      return await scanJournal(store, crypto, founding);
    } catch (error) {
      if (!hasCode(error, "STORAGE_DAMAGED")) throw error;
      await this.#journalAnew(error.message);
      return null;
    }
  }

  async #openState(): Promise<StoredState> {
    try {
      return await this.#loadState();
    } catch (error) {
      if (!hasCode(error, "STORAGE_DAMAGED")) throw error;
      await this.#setAside("state", error.message);
      return this.#loadState();
    }
  }

  /** Renames before closing. Otherwise another server could open the unlocked store under its old name. */
  async #setAside(store: "journal" | "state", reason: string): Promise<void> {
    // If a store is damaged, the marker no longer proves that the replica has never voted.
    if (this.#marked) await this.#directory.removeMarker();
    this.#marked = false;
    const setAside = await this.#directory.setAside(store);
    if (store === "journal") {
      await this.#journal?.close();
      this.#journal = null;
    } else {
      await this.#state?.close();
      this.#state = null;
    }
    this.repairs.push({ store, reason, setAside });
  }

  #missing(store: "journal" | "state", reason: string): void {
    const setAside = this.#options.recovered?.[store] ?? null;
    this.repairs.push({ store, reason: setAside === null ? reason : "kv recover set it aside", setAside });
  }

  async #journalAnew(reason: string): Promise<void> {
    await this.#setAside("journal", reason);
    this.#journal = await this.#directory.open("journal");
  }

  async #loadState(): Promise<StoredState> {
    const { founding, crypto } = this.#options;
    this.#state = await this.#directory.open("state");
    return StoredState.open(this.#state, { crypto, genesis: founding.genesis });
  }

  /** Empties a journal that ends before an installed state, and restarts it there. */
  async #rebased(scan: Scan, state: StoredState): Promise<Scan> {
    const note = state.installNote;
    if (!note || !(await this.#endsBefore(scan, note.applied))) return scan;
    const { instance, digest } = note.applied;
    const options = {
      scan,
      base: { instance, digest },
      certificate: note.certificate,
      format: journalFormatAfter(state),
    };
    return rebaseJournal(this.#journalStore, this.#options.crypto, options);
  }

  /** Also true if the journal ends at that instance with another batch, which was accepted but not decided. */
  async #endsBefore(scan: Scan, { instance, digest }: HistoryPoint): Promise<boolean> {
    const { summary, held } = scan;
    if (held.last !== instance) return held.last < instance;
    return summary.base.instance < instance && (await this.#digestAt(scan, instance)) !== digest;
  }

  /**
   * The state is written after the journal, so the journal must contain the state's last instance with the same digest,
   * or begin after it. `scan` is null if the journal was set aside; `sound` is false if the state was.
   */
  async #checkTogether(scan: Scan, state: StoredState): Promise<{ scan: Scan | null; sound: boolean }> {
    const { instance, digest } = state.applied;
    const { last } = scan.held;
    if (instance > last) {
      const reason = `the journal ends at instance ${last}, but the state is at ${instance}: the end of the journal was lost`;
      await this.#journalAnew(reason);
      return { scan: null, sound: true };
    }
    const expected = await this.#digestAt(scan, instance);
    if (expected === null || expected === digest) return { scan, sound: true };
    await this.#setAside("state", `the state's history digest at instance ${instance} does not match the journal`);
    return { scan, sound: false };
  }

  async #digestAt({ summary: { base }, held }: Scan, instance: number): Promise<Digest | null> {
    if (instance === base.instance) return base.digest;
    if (instance === 0) return this.#options.founding.genesis;
    if (instance < held.first) return null;
    return (await readRecord(this.#journalStore, this.#options.crypto, instance)).digest;
  }

  async #found(state: StoredState): Promise<Scan> {
    const { founding, crypto } = this.#options;
    const { instance, digest } = state.applied;
    const repaired = this.repairs.some(({ store }) => store === "journal");
    const unused = this.#marked && instance === 0 && this.repairs.length === 0;
    if (!unused && !repaired) {
      this.#missing("journal", "the journal was missing");
    }
    const base: HistoryPoint = { instance, digest };
    const forgotten = unused ? null : { until: null, regency: 0 };
    const keptCertificate = state.installNote?.certificate ?? null;
    const format = journalFormatAfter(state);
    return foundJournal(this.#journalStore, crypto, { founding, base, keptCertificate, forgotten, format });
  }
}
