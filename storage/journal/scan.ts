/**
 * Checks the whole journal when it is opened (docs/internals/formats.md, "At open"): checksums, the chain of history
 * digests, and that no instance and no write is missing. LevelDB would skip damaged records without an error.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { Malformed, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { historyDigest } from "../../protocol/ordering/batch.ts";
import { type ByteStore, damaged, type Entry, numberOf } from "../base/byte-store.ts";
import type { Founding, InstanceRecord, JournalSummary } from "../base/contract.ts";
import { HeldRecords } from "./held-records.ts";
import {
  type ControlRecord,
  completeInstance,
  decodeControl,
  decodeFounding,
  decodeInstance,
  FOUNDING_KEY,
  instanceKey,
  JOURNAL_END_KEY,
  JOURNAL_FORMAT_FILES,
  KIND,
} from "./records.ts";

/** The capacity of a `WriteSet`, which no journal reaches. */
const WRITES_MAX = 2 ** 33;

export interface Scan {
  readonly summary: JournalSummary;
  readonly format: number;
  readonly write: number;
  readonly control: ControlRecord;
  /** All control records on disk, by the number of their write. */
  readonly controls: ReadonlyMap<number, ControlRecord>;
  /** The write whose control record still has messages of a clean stop, valid or not. */
  readonly stop: number | null;
  readonly held: HeldRecords;
}

/** The write numbers found so far, from the lowest that must exist. Complete if there are no gaps. */
class WriteSet {
  readonly #from: number;
  #bits = new Uint8Array(1024);
  #count = 0;
  newest: number;

  constructor(from: number) {
    this.#from = from;
    this.newest = from;
  }

  add(write: number): void {
    const index = write - this.#from;
    if (index < 0 || index >= WRITES_MAX) throw new Malformed("NUMBER_RANGE");
    const at = Math.floor(index / 8);
    if (at >= this.#bits.length) {
      const grown = new Uint8Array(Math.max(at + 1, this.#bits.length * 2));
      grown.set(this.#bits);
      this.#bits = grown;
    }
    const mask = 1 << (index % 8);
    if (((this.#bits[at] as number) & mask) !== 0) return;
    this.#bits[at] = (this.#bits[at] as number) | mask;
    this.#count++;
    this.newest = Math.max(this.newest, write);
  }

  get complete(): boolean {
    return this.#count === this.newest - this.#from + 1;
  }
}

/** Compares the founding record with `expected`. Returns the format, or null for an empty store. */
async function readFounding(store: ByteStore, crypto: Crypto, expected: Founding): Promise<number | null> {
  const value = store.get(FOUNDING_KEY);
  if (!value) {
    for await (const _ of store.chunks({ from: FOUNDING_KEY, to: JOURNAL_END_KEY, entriesMax: 1 })) {
      throw damaged("journal", "it contains records but no founding record");
    }
    return null;
  }
  const { format, founding } = orDamaged({ record: "founding" }, () => decodeFounding(crypto, value));
  if (!founding) {
    throw new QuorateError(
      "STORAGE_FORMAT",
      `the journal has format ${format}, this version reads up to ${JOURNAL_FORMAT_FILES}; run the version that wrote it`,
      { store: "journal", found: format, expected: JOURNAL_FORMAT_FILES },
    );
  }
  for (const field of ["cluster", "replica", "genesis"] as const) {
    if (founding[field] === expected[field]) continue;
    throw new QuorateError(
      "CLUSTER_MISMATCH",
      `the data directory was created for a different ${field}; check dataDir and the cluster file of this replica`,
      { field },
    );
  }
  return format;
}

/**
 * Null for an empty store.
 * @throws QuorateError STORAGE_FORMAT, CLUSTER_MISMATCH; STORAGE_DAMAGED, with `instance` if that is known
 */
export async function scanJournal(store: ByteStore, crypto: Crypto, founding: Founding): Promise<Scan | null> {
  const format = await readFounding(store, crypto, founding);
  if (format === null) return null;
  const pass = new Pass(crypto, founding);
  const range = { from: FOUNDING_KEY, to: JOURNAL_END_KEY, entriesMax: Number.POSITIVE_INFINITY };
  for await (const chunk of store.chunks(range)) for (const entry of chunk) pass.take(entry);
  return pass.end(store, format);
}

class Pass {
  readonly #crypto: Crypto;
  readonly #founding: Founding;
  /** Control records sort first, so all are known before the first instance record. */
  readonly #controls = new Map<number, ControlRecord>();
  #control: ControlRecord | null = null;
  #stop: number | null = null;
  #instances: InstancePass | null = null;

  constructor(crypto: Crypto, founding: Founding) {
    this.#crypto = crypto;
    this.#founding = founding;
  }

  take([key, value]: Entry): void {
    const kind = key[0];
    if (kind === KIND.instance) this.#instancePass().take(key, value);
    else if (kind === KIND.control) orDamaged({ record: "control" }, () => this.#takeControl(key, value));
    else if (kind !== KIND.founding || key.length !== 1)
      throw damaged("journal", "it contains a record of unknown kind");
  }

  /** Control records arrive in write order, so the last is the valid one. */
  #takeControl(key: Uint8Array, value: Uint8Array): void {
    const control = decodeControl(this.#crypto, key, value);
    const write = numberOf(key);
    this.#controls.set(write, control);
    if (control.cleanStop) this.#stop = write;
    this.#control = control;
  }

  /** Deleted control records can reappear in LevelDB (decision 050). */
  #forgetDropped(controlsFrom: number): void {
    for (const write of this.#controls.keys()) if (write < controlsFrom) this.#controls.delete(write);
    if (this.#stop !== null && this.#stop < controlsFrom) this.#stop = null;
  }

  #instancePass(): InstancePass {
    if (this.#instances) return this.#instances;
    if (!this.#control) throw damaged("journal", "it contains no control record");
    this.#forgetDropped(this.#control.controlsFrom);
    const options = {
      crypto: this.#crypto,
      founding: this.#founding,
      control: this.#control,
      controls: this.#controls,
    };
    this.#instances = new InstancePass(options);
    return this.#instances;
  }

  async end(store: ByteStore, format: number): Promise<Scan> {
    const instances = this.#instancePass();
    const control = this.#control as ControlRecord;
    const contents = { write: instances.end(), control, controls: this.#controls, held: instances.held };
    const summary = await summaryOf(store, this.#crypto, this.#founding, contents);
    return { summary, format, stop: this.#stop, ...contents };
  }
}

export async function summaryOf(
  store: ByteStore,
  crypto: Crypto,
  founding: Founding,
  { write, control, controls, held }: Pick<Scan, "write" | "control" | "controls" | "held">,
): Promise<JournalSummary> {
  const { view, regency, wanted, base, keptCertificate, forgotten } = control;
  const empty = held.last === base.instance;
  const accepted = held.newestAccepted(held.last + 1);
  return {
    founding,
    base,
    first: empty ? 0 : held.first,
    last: empty ? 0 : held.last,
    newestAccepted: accepted > 0 ? await readRecord(store, crypto, accepted) : null,
    keptCertificate,
    forgotten,
    regency: { view, regency, wanted },
    // A later write invalidates the clean stop, because the replica may have voted since.
    cleanStop: controls.has(write) ? control.cleanStop : null,
  };
}

class InstancePass {
  readonly held: HeldRecords;
  readonly #crypto: Crypto;
  readonly #founding: Founding;
  readonly #writes: WriteSet;
  readonly #controlsFrom: number;
  /** The writes that had a control record, even if it is deleted now. */
  readonly #withControl = new Set<number>();
  /** The writes whose records were all deleted or replaced. */
  readonly #superseded = new Set<number>();
  #digest: Digest;

  constructor(options: {
    crypto: Crypto;
    founding: Founding;
    control: ControlRecord;
    controls: ReadonlyMap<number, ControlRecord>;
  }) {
    const { crypto, founding, control, controls } = options;
    this.#crypto = crypto;
    this.#founding = founding;
    this.held = new HeldRecords(control.base.instance);
    this.#digest = control.base.digest;
    this.#writes = new WriteSet(control.writesFrom);
    this.#controlsFrom = control.controlsFrom;
    for (const [write, { superseded, bared }] of controls) {
      for (const known of [write, ...bared]) this.#withControl.add(known);
      for (const gone of superseded) this.#superseded.add(gone);
      orDamaged({ record: "control" }, () => {
        for (const known of [write, ...superseded]) this.#writes.add(known);
      });
    }
  }

  take(key: Uint8Array, value: Uint8Array): void {
    const expected = this.held.last + 1;
    const instance = orDamaged({ record: "instance" }, () => numberOf(key));
    // A truncated record that has reappeared (decision 050). Skipping it hides no missing write, because `end` checks
    // them all.
    if (instance < expected) return;
    if (instance > expected) {
      throw damaged("journal", `instance ${expected} is missing before ${instance}`, { instance: expected });
    }
    const raw = orDamaged({ instance }, () => {
      const decoded = decodeInstance(this.#crypto, key, value);
      this.#writes.add(decoded.write);
      return decoded;
    });
    if (this.#superseded.has(raw.write)) {
      throw damaged("journal", `instance ${instance} has an outdated record that had already been replaced`, {
        instance,
      });
    }
    if (raw.withControl && raw.write >= this.#controlsFrom && !this.#withControl.has(raw.write)) {
      throw damaged("journal", `the control record written with instance ${instance} is missing`, { instance });
    }
    const { cluster } = this.#founding;
    const link = { cluster, instance, previous: this.#digest, batchDigest: raw.batchDigest };
    if (historyDigest(this.#crypto, link) !== raw.digest) {
      throw damaged("journal", `instance ${instance} does not continue the history before it`, { instance });
    }
    this.#digest = raw.digest;
    const accepted = raw.certificateBytes.length > 0;
    this.held.set(instance, { write: raw.write, bytes: key.length + value.length, accepted });
  }

  /** Returns the number of the newest write. @throws QuorateError STORAGE_DAMAGED if an earlier one is missing */
  end(): number {
    if (this.#writes.complete) return this.#writes.newest;
    throw damaged("journal", "an earlier write is missing, although a later one is present", {
      instance: this.held.last,
    });
  }
}

/**
 * The record must exist. Uses a range read, which returns the newest version even if an earlier release left stale ones
 * (decision 050).
 * @throws QuorateError STORAGE_DAMAGED
 */
export async function readRecord(store: ByteStore, crypto: Crypto, instance: number): Promise<InstanceRecord> {
  const range = { from: instanceKey(instance), to: instanceKey(instance + 1), entriesMax: 1 };
  for await (const [entry] of store.chunks(range)) {
    if (entry) return orDamaged({ instance }, () => completeInstance(decodeInstance(crypto, ...entry)));
  }
  throw damaged("journal", `instance ${instance} is missing`, { instance });
}

export function orDamaged<T>(detail: Readonly<Record<string, unknown>>, decode: () => T): T {
  try {
    return decode();
  } catch (cause) {
    if (!(cause instanceof Malformed)) throw cause;
    const what = "instance" in detail ? `the record of instance ${detail.instance}` : `the ${detail.record} record`;
    throw damaged("journal", `${what} does not match its digest (${cause.code})`, detail, cause);
  }
}
