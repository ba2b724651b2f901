/** An open data directory: both stores and the staged state. */

import { assert, hasCode } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import { type ByteStore, NO_KEYS } from "../base/byte-store.ts";
import type { DiskUse, Repair, Storage } from "../base/contract.ts";
import type { KeptHistory } from "../base/kept-history.ts";
import type { StoredJournal } from "../journal/journal.ts";
import { StoredStaging } from "../state/staging.ts";
import type { StoredState } from "../state/state.ts";
import { type Directory, installStaged } from "./directory.ts";

const STORES = ["journal", "state"] as const;

interface Parts {
  readonly directory: Directory;
  readonly crypto: Crypto;
  readonly journal: StoredJournal;
  readonly state: StoredState;
  readonly stores: { readonly journal: ByteStore; readonly state: ByteStore };
  readonly repairs: readonly Repair[];
}

export class OpenedStorage implements Storage {
  readonly journal: StoredJournal;
  readonly state: StoredState;
  readonly repairs: readonly Repair[];
  readonly #directory: Directory;
  readonly #crypto: Crypto;
  readonly #stores: Parts["stores"];
  #staging: StoredStaging | null = null;
  #open = true;

  constructor(parts: Parts) {
    this.journal = parts.journal;
    this.state = parts.state;
    this.repairs = parts.repairs;
    this.#directory = parts.directory;
    this.#crypto = parts.crypto;
    this.#stores = parts.stores;
  }

  async stage(): Promise<StoredStaging> {
    const free = this.#staging === null || this.#staging.closed;
    assert(this.#open && free, "one state is under construction at a time");
    const found = await this.#openStaging();
    if (found) {
      this.#staging = found;
      return found;
    }
    await this.#directory.remove("staging");
    const anew = await this.#openStaging();
    assert(anew !== null, "a new staging was not completed");
    this.#staging = anew;
    return anew;
  }

  async unstage(): Promise<void> {
    await this.#staging?.close();
    this.#staging = null;
    await this.#directory.remove("staging");
  }

  async install(certificate: Certificate | null): Promise<void> {
    const staged = this.#staging?.completed;
    assert(staged, "only a completed state is installed");
    try {
      await staged.writeInstallNote(certificate);
      // The journal stays locked until the new state is in place, to keep other servers out.
      await Promise.all([this.#staging?.close(), this.state.close()]);
      await installStaged(this.#directory);
    } finally {
      await this.close();
    }
  }

  async condemn(store: "journal" | "state"): Promise<string | null> {
    try {
      if (store === "state") await this.state.close();
      return await this.#directory.setAside(store);
    } finally {
      await this.close();
    }
  }

  async setHistoryAside({ detail, sinceMs }: Pick<KeptHistory, "detail" | "sinceMs">): Promise<KeptHistory> {
    const directory = this.#directory;
    try {
      const earlier = await directory.keptHistory();
      // Write the note first, so that a crash cannot leave moved stores without an alarm.
      if (!earlier) await directory.keepHistory({ detail, sinceMs, stores: [] });
      await this.state.close();
      const stores: string[] = [];
      // Move the journal first, so that after a crash the replica treats its votes as lost.
      for (const store of ["journal", "state"] as const) stores.push((await directory.setAside(store)) ?? "");
      const kept = { detail, sinceMs, stores: stores.filter((store) => store !== "") };
      // The note keeps the names of the earliest stores, which best show how the fault began.
      if (!earlier || earlier.stores.length === 0) await directory.keepHistory(kept);
      return kept;
    } finally {
      await this.close();
    }
  }

  keptHistory(): Promise<KeptHistory | null> {
    return this.#directory.keptHistory();
  }

  readViews(): Promise<Uint8Array | null> {
    return this.#directory.readViews();
  }

  writeViews(chain: Uint8Array): Promise<void> {
    return this.#directory.writeViews(chain);
  }

  async diskUse(): Promise<DiskUse> {
    const [journalBytes, stateBytes, stagingBytes, asideBytes] = await Promise.all([
      this.#stores.journal.sizeBytes(),
      this.#stores.state.sizeBytes(),
      this.#directory.sizeBytes("staging"),
      this.#directory.sizeBytes("aside"),
    ]);
    return { journalBytes, stateBytes, stagingBytes, asideBytes };
  }

  async shrink(thorough: boolean): Promise<boolean> {
    const ofJournal = await this.#stores.journal.shrink({ thorough, liveBytes: this.journal.logBytes });
    return (await this.#stores.state.shrink({ thorough })) && ofJournal;
  }

  async lost(): Promise<"journal" | "state" | null> {
    const { journal, state } = this.#stores;
    if (!(await journal.present())) return "journal";
    return (await state.present()) ? null : "state";
  }

  async rescueWrites(): Promise<readonly ("journal" | "state")[]> {
    const lost = await Promise.all(STORES.map((store) => this.#stores[store].rescueWrites()));
    return STORES.filter((_, at) => lost[at]);
  }

  async flush(): Promise<void> {
    // If the directory was replaced, a flush would write into another store.
    if ((await this.lost()) !== null) return;
    // After a failure, the writes are still in the log file.
    await Promise.allSettled(STORES.map((store) => this.#stores[store].compact(NO_KEYS)));
  }

  async close(): Promise<void> {
    this.#open = false;
    await Promise.all([this.#staging?.close(), this.state.close()]);
    await this.journal.close();
  }

  /** Null if the staged state is damaged or complete, and so cannot accept chunks. */
  async #openStaging(): Promise<StoredStaging | null> {
    let store: ByteStore | null = null;
    let staging: StoredStaging | null = null;
    try {
      store = await this.#directory.open("staging");
      staging = await StoredStaging.open(store, this.#crypto);
    } catch (error) {
      if (!hasCode(error, "STORAGE_DAMAGED")) {
        await store?.close();
        throw error;
      }
    }
    if (!staging) await store?.close();
    return staging;
  }
}
