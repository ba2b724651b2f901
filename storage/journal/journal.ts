/**
 * The journal (protocol sections 4 and 6): the batches that were accepted or decided, each synced before another
 * replica learns of it. It is also the log from which peers catch up.
 *
 * Invariants:
 * 1. The instances have no gaps, and the first follows the base.
 * 2. Writes are numbered from 0, and every record has the number of its write. A write lists the writes whose records
 *    it deletes or replaces, and a truncation stores the lowest number that must still exist. So the next open detects
 *    any lost write before the newest.
 * 3. A clean-stop record is valid only while it is the newest write.
 * 4. The write with the first UPGRADE raises the format number. So releases without levels refuse the journal, instead
 *    of reporting that batch as damage. The UPGRADE to level 5, or the first batch of that level, raises it again; no
 *    earlier write uses a value file. The format never falls.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert, assertNever } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import { type ByteStore, type Change, damaged, isFileValue, WHOLE_STORE } from "../base/byte-store.ts";
import type {
  Founding,
  InstanceRecord,
  Journal,
  JournaledRegency,
  JournalRecord,
  JournalSummary,
} from "../base/contract.ts";
import { WriteQueue } from "../base/write-queue.ts";
import { HeldRecords } from "./held-records.ts";
import {
  type ControlRecord,
  completeInstance,
  controlKey,
  decodeInstance,
  encodeControl,
  encodeFounding,
  encodeInstance,
  encodeLargeInstance,
  FOUNDING_KEY,
  formatFor,
  instanceKey,
  JOURNAL_FORMAT_FILES,
  newerCertificate,
} from "./records.ts";
import { orDamaged, readRecord, type Scan, summaryOf } from "./scan.ts";

const GROUP_BYTES_MAX = 8 * 1024 * 1024;
/** From this size on, a record is encoded in a reused buffer, because large allocations are slow. */
const LARGE_BYTES = 64 * 1024;
/** From this size on, a batch goes into a value file. That saves CPU time, but costs a second sync (decision 073). */
export const FILED_BATCH_BYTES_MIN = 256 * 1024;
/** The approximate size of a record without its batch. */
const RECORD_BYTES = 1024;

/** An append, or a truncation, which is written separately. */
type Waiting = readonly JournalRecord[] | { readonly below: number };

function isAppend(waiting: Waiting): waiting is readonly JournalRecord[] {
  return Array.isArray(waiting);
}

function bytesOf(waiting: Waiting): number {
  // A size above the limit keeps a truncation from being grouped with appends.
  if (!isAppend(waiting)) return GROUP_BYTES_MAX + 1;
  let bytes = 0;
  for (const record of waiting) bytes += RECORD_BYTES + (record.type === "instance" ? record.batch.length : 0);
  return bytes;
}

export interface Beginning {
  readonly founding: Founding;
  readonly base: HistoryPoint;
  readonly keptCertificate: Certificate | null;
  readonly forgotten: JournalSummary["forgotten"];
  readonly format: number;
}

/**
 * Creates a journal in an empty store, and flushes its first records to a table, so that they survive damage to
 * LevelDB's log.
 */
export async function foundJournal(store: ByteStore, crypto: Crypto, beginning: Beginning): Promise<Scan> {
  const { founding, base, keptCertificate, forgotten, format } = beginning;
  // A new replica has not voted, so an empty clean-stop record lets it vote at once. A replica that lost its journal
  // may have voted.
  const cleanStop = forgotten ? null : [];
  const writes = { writesFrom: 0, controlsFrom: 0, superseded: [], bared: [] };
  const control: ControlRecord = {
    view: 0,
    regency: 0,
    wanted: 0,
    base,
    ...writes,
    keptCertificate,
    forgotten,
    cleanStop,
  };
  const key = controlKey(0);
  await store.write([
    [FOUNDING_KEY, encodeFounding(crypto, founding, format)],
    [key, encodeControl(crypto, key, control)],
  ]);
  await store.compact(WHOLE_STORE);
  return emptyScan(founding, control, { write: 0, format });
}

function emptyScan(
  founding: Founding,
  control: ControlRecord,
  { write, format }: Pick<Scan, "write" | "format">,
): Scan {
  const { base, keptCertificate, forgotten, view, regency, wanted, cleanStop } = control;
  const summary: JournalSummary = {
    founding,
    base,
    first: 0,
    last: 0,
    newestAccepted: null,
    keptCertificate,
    forgotten,
    regency: { view, regency, wanted },
    cleanStop,
  };
  const controls = new Map([[write, control]]);
  const stop = cleanStop ? write : null;
  return { summary, format, write, control, controls, stop, held: new HeldRecords(base.instance) };
}

/**
 * Deletes all instance records in one synced write, so the journal begins after `base`. Keeps the regency, the newest
 * certificate and `forgotten`, and raises the format to at least `format`.
 */
export async function rebaseJournal(
  store: ByteStore,
  crypto: Crypto,
  options: { scan: Scan; base: HistoryPoint; certificate: Certificate | null; format: number },
): Promise<Scan> {
  const { scan, base, certificate } = options;
  const { summary, held, controls } = scan;
  const own = newerCertificate(summary.newestAccepted?.certificate ?? null, summary.keptCertificate);
  const write = scan.write + 1;
  const control: ControlRecord = {
    ...scan.control,
    base,
    writesFrom: write,
    controlsFrom: write,
    superseded: [],
    bared: [],
    keptCertificate: newerCertificate(own, certificate),
    cleanStop: null,
  };
  const key = controlKey(write);
  const kept: Change = [key, encodeControl(crypto, key, control)];
  const format = Math.max(scan.format, options.format);
  function* changes(): Iterable<Change> {
    yield* dropping({ first: held.first, below: held.last + 1, controls: [...controls.keys()], kept });
    if (format > scan.format) yield [FOUNDING_KEY, encodeFounding(crypto, summary.founding, format)];
  }
  await store.write(changes());
  return emptyScan(summary.founding, control, { write, format });
}

/**
 * Deletes the records with first <= instance < below and the control records of the writes in `controls`, then writes
 * `kept`.
 */
function* dropping(options: {
  first: number;
  below: number;
  controls: readonly number[];
  kept: Change;
}): Iterable<Change> {
  const { first, below, controls, kept } = options;
  for (const write of controls) yield [controlKey(write), null];
  for (let instance = first; instance < below; instance++) yield [instanceKey(instance), null];
  yield kept;
}

export class StoredJournal implements Journal {
  readonly atOpen: JournalSummary;
  readonly #store: ByteStore;
  readonly #crypto: Crypto;
  readonly #queue: WriteQueue<Waiting>;
  readonly #held: HeldRecords;
  #base: HistoryPoint;
  #last: number;
  /** Lower instances are deleted, or about to be. */
  #readFrom: number;
  /** The instances that will have records after all waiting writes. `append` checks against them for gaps. */
  #queuedFirst: number;
  #queuedLast: number;
  #write: number;
  #format: number;
  /** The control record, including changes that are not on disk yet. */
  #control: ControlRecord;
  /** The control records on disk, by write number. */
  #controls: Map<number, ControlRecord>;
  #stop: number | null;
  /** A reusable buffer for the first large record of each write. The store has copied it when the write ends. */
  #spare: Buffer = Buffer.alloc(0);

  constructor(store: ByteStore, crypto: Crypto, scan: Scan) {
    const { summary, held, control } = scan;
    this.atOpen = summary;
    this.#store = store;
    this.#crypto = crypto;
    this.#held = held;
    this.#base = summary.base;
    this.#last = held.last;
    this.#readFrom = held.first;
    this.#queuedFirst = held.first;
    this.#queuedLast = held.last;
    this.#write = scan.write;
    this.#format = scan.format;
    this.#control = control;
    this.#controls = new Map(scan.controls);
    this.#stop = scan.stop;
    this.#queue = new WriteQueue({
      store: "journal",
      bytesMax: GROUP_BYTES_MAX,
      bytesOf,
      write: (waiting) => this.#writeNext(waiting),
    });
  }

  get base(): HistoryPoint {
    return this.#base;
  }

  get last(): number {
    return this.#last;
  }

  get logBytes(): number {
    return this.#held.bytes;
  }

  async summarize(): Promise<JournalSummary> {
    await this.append([]);
    const contents = { control: this.#control, controls: this.#controls, write: this.#write, held: this.#held };
    return summaryOf(this.#store, this.#crypto, this.atOpen.founding, contents);
  }

  tailFrom(bytesMax: number): number {
    return Math.min(this.#held.tailFrom(bytesMax), this.#last);
  }

  append(records: readonly JournalRecord[]): Promise<void> {
    for (const record of records) {
      if (record.type !== "instance") continue;
      const { instance } = record;
      const follows = instance >= this.#queuedFirst && instance <= this.#queuedLast + 1;
      assert(follows, "journaled instances are contiguous");
      this.#queuedLast = Math.max(this.#queuedLast, instance);
    }
    return this.#queue.push(records);
  }

  truncate(instance: number): Promise<void> {
    assert(instance <= this.#queuedLast, "the log keeps at least the instance it is truncated to");
    this.#queuedFirst = Math.max(this.#queuedFirst, instance);
    return this.#queue.push({ below: instance });
  }

  async read(instance: number): Promise<InstanceRecord | null> {
    const range = { from: instance, to: instance, maxRecords: 1, maxBytes: Number.POSITIVE_INFINITY };
    return (await this.range(range))[0] ?? null;
  }

  async range(options: { from: number; to: number; maxRecords: number; maxBytes: number }): Promise<InstanceRecord[]> {
    const { from, maxRecords, maxBytes } = options;
    const to = Math.min(options.to, this.#last, from + maxRecords - 1);
    const records: InstanceRecord[] = [];
    if (from < this.#readFrom || from > to) return records;
    let bytes = 0;
    const span = { from: instanceKey(from), to: instanceKey(to + 1), entriesMax: to - from + 1 };
    for await (const chunk of this.#store.chunks(span)) {
      for (const [key, value] of chunk) {
        const instance = from + records.length;
        const raw = orDamaged({ instance }, () => decodeInstance(this.#crypto, key, value));
        if (raw.instance !== instance) return this.#missing(instance);
        bytes += raw.batch.length;
        // The first record is returned whatever its size, or a reader could never get past a large batch.
        if (records.length > 0 && bytes > maxBytes) return records;
        records.push(orDamaged({ instance }, () => completeInstance(raw)));
      }
    }
    const next = from + records.length;
    return next <= to ? this.#missing(next) : records;
  }

  async digestAt(instance: number): Promise<Digest | null> {
    if (instance === this.#base.instance) return this.#base.digest;
    return (await this.read(instance))?.digest ?? null;
  }

  async close(): Promise<void> {
    await this.#queue.close();
    await this.#store.close();
  }

  /** Empty if the record was deleted during the read. @throws QuorateError STORAGE_DAMAGED otherwise */
  #missing(instance: number): InstanceRecord[] {
    if (instance < this.#readFrom) return [];
    throw damaged("journal", `instance ${instance} is missing`, { instance });
  }

  #writeNext(waiting: readonly Waiting[]): Promise<void> {
    const first = waiting[0];
    return first && !isAppend(first) ? this.#writeTruncation(first.below) : this.#writeGroup(waiting.filter(isAppend));
  }

  async #writeGroup(appends: readonly (readonly JournalRecord[])[]): Promise<void> {
    const write = this.#write + 1;
    const stop = this.#stop;
    const group = new Group(stop === null ? null : { write: stop, control: this.#controls.get(stop) });
    for (const records of appends) for (const record of records) this.#add(group, record);
    const changes = group.changes;
    const by = { write, withControl: group.needsControl };
    let spare = true;
    const allocate = (bytes: number): Buffer => {
      if (!spare || bytes < LARGE_BYTES) return Buffer.allocUnsafe(bytes);
      spare = false;
      if (bytes > this.#spare.length) this.#spare = Buffer.allocUnsafeSlow(bytes);
      return this.#spare.subarray(0, bytes);
    };
    for (const [key, record] of group.instances) {
      this.#raiseFormat(group, formatFor(this.#crypto, record.batch));
      // Releases that accept an older format cannot read value files (invariant 4).
      const filed = this.#format >= JOURNAL_FORMAT_FILES && record.batch.length >= FILED_BATCH_BYTES_MIN;
      const value = filed
        ? encodeLargeInstance(this.#crypto, key, record, by)
        : encodeInstance(this.#crypto, key, record, by, allocate);
      changes.push([key, value]);
      const bytes = key.length + (isFileValue(value) ? value.head.length + value.body.length : value.length);
      this.#held.set(record.instance, { write, bytes, accepted: record.certificate !== null });
    }
    if (group.needsControl) {
      this.#control = { ...this.#control, ...this.#accountedBy(group), cleanStop: group.cleanStop };
      const key = controlKey(write);
      changes.push([key, encodeControl(this.#crypto, key, this.#control)]);
      if (stop !== null) this.#controls.delete(stop);
      this.#controls.set(write, this.#control);
      this.#stop = group.cleanStop ? write : null;
    }
    // An empty append must not use up a write number, because the gap would look like a lost write (invariant 2).
    if (changes.length === 0) return;
    await this.#store.write(changes);
    this.#write = write;
    this.#last = this.#held.last;
  }

  #raiseFormat(group: Group, format: number): void {
    if (format <= this.#format) return;
    this.#format = format;
    group.changes.push([FOUNDING_KEY, encodeFounding(this.#crypto, this.atOpen.founding, format)]);
  }

  /** The earlier writes whose records this write removes, for its control record (invariant 2). */
  #accountedBy({ touched, bared }: Group): { superseded: number[]; bared: number[] } {
    const left = (write: number) => this.#held.cameWith(write);
    return { superseded: touched.filter((write) => !left(write)), bared: bared.filter(left) };
  }

  async #writeTruncation(below: number): Promise<void> {
    const { first } = this.#held;
    if (below <= first) return;
    const write = this.#write + 1;
    // The newest certificate must outlive its record, because the next leader change may need it.
    const accepted = this.#held.newestAccepted(below);
    const certificate = accepted > 0 ? (await readRecord(this.#store, this.#crypto, accepted)).certificate : null;
    const { digest } = await readRecord(this.#store, this.#crypto, below - 1);
    const controls = [...this.#controls.keys()];
    const base = { instance: below - 1, digest };
    this.#control = {
      ...this.#control,
      ...this.#held.accountFrom(below, write),
      controlsFrom: write,
      bared: [],
      base,
      keptCertificate: newerCertificate(this.#control.keptCertificate, certificate),
      cleanStop: null,
    };
    const key = controlKey(write);
    const kept: Change = [key, encodeControl(this.#crypto, key, this.#control)];
    // Set before the write, so that a concurrent read does not report the deleted records as damage.
    this.#readFrom = below;
    await this.#store.write(dropping({ first, below, controls, kept }));
    this.#write = write;
    this.#base = base;
    this.#held.dropBelow(below);
    this.#controls = new Map([[write, this.#control]]);
    this.#stop = null;
    // If this fails, a later compaction frees the space.
    this.#store.compact({ from: instanceKey(first), to: instanceKey(below) }, this.logBytes).catch(() => {});
  }

  #add(group: Group, record: JournalRecord): void {
    switch (record.type) {
      case "instance":
        this.#addInstance(group, record);
        break;
      case "forgotten":
        group.control(null);
        this.#control = { ...this.#control, forgotten: { until: record.until, regency: record.regency } };
        break;
      case "remembered":
        group.control(null);
        this.#control = { ...this.#control, forgotten: null };
        break;
      case "regency":
        group.control(null);
        this.#raise({ ...record, wanted: record.regency });
        break;
      case "wanted":
        group.control(null);
        this.#raise({ ...record, regency: 0, wanted: record.regency });
        break;
      case "cleanStop":
        group.control(record.messages);
        break;
      case "started":
        group.control(null);
        break;
      default:
        assertNever(record);
    }
  }

  /** Within a view, `regency` and `wanted` never fall. A new view resets them. */
  #raise({ view, regency, wanted }: JournaledRegency): void {
    const before = this.#control;
    if (view > before.view) this.#control = { ...before, view, regency, wanted };
    if (view !== before.view) return;
    this.#control = {
      ...before,
      regency: Math.max(regency, before.regency),
      wanted: Math.max(wanted, before.wanted),
    };
  }

  #addInstance(group: Group, record: InstanceRecord): void {
    const { instance } = record;
    // List the write whose record is replaced, or the next open would take it for lost (invariant 2).
    if (instance <= this.#last) group.supersede(this.#held.write(instance));
    group.instance(instanceKey(instance), record);
  }
}

class Group {
  readonly changes: Change[] = [];
  readonly instances: (readonly [key: Uint8Array, record: InstanceRecord])[] = [];
  /**
   * Earlier writes from which this write removes a record, plus the writes listed in any control record that it
   * deletes.
   */
  readonly touched: number[] = [];
  /** The `touched` writes whose control record was deleted. */
  readonly bared: number[] = [];
  cleanStop: readonly Uint8Array[] | null = null;
  needsControl = false;
  #stop: { readonly write: number; readonly control: ControlRecord | undefined } | null;

  /** `stop` is the control record that still holds the messages saved at the last clean shutdown, if any. */
  constructor(stop: { readonly write: number; readonly control: ControlRecord | undefined } | null) {
    this.#stop = stop;
  }

  /** Adds a control record, and deletes the messages of an earlier clean stop. */
  control(cleanStop: readonly Uint8Array[] | null): void {
    this.needsControl = true;
    this.cleanStop = cleanStop;
    if (!this.#stop) return;
    const { write, control } = this.#stop;
    this.changes.push([controlKey(write), null]);
    this.touched.push(write, ...(control?.superseded ?? []), ...(control?.bared ?? []));
    this.bared.push(write, ...(control?.bared ?? []));
    this.#stop = null;
  }

  supersede(write: number): void {
    this.control(null);
    this.touched.push(write);
  }

  instance(key: Uint8Array, record: InstanceRecord): void {
    this.cleanStop = null;
    this.instances.push([key, record]);
  }
}
