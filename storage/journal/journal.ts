/**
 * The journal (protocol sections 4 and 6). It records which batches this replica accepted and which were decided. Every write is
 * synced before another replica learns of it. The journal also contains the log, from which other replicas fetch batches that they missed.
 *
 * Invariants:
 * 1. There are no gaps between instances. The first instance follows the base, which is the instance before the first record.
 * 2. Writes are numbered. The write that creates the journal has number 0, and every record contains the number of its write. A write that
 *    deletes or replaces records of earlier writes lists the numbers of those writes. When the beginning of the log is deleted, the journal
 *    stores the lowest number that must still exist. So the next open notices if a write between two others is lost.
 * 3. A clean-stop record is valid only while it is the newest write.
 * 4. The write with the first UPGRADE also raises the format number. Releases without levels then refuse the journal. Otherwise these
 *    releases would report the batch with the UPGRADE as damage. In the same way, the write with the UPGRADE to level 5, or with the first
 *    batch of this level, raises the format again. No earlier write puts a record into a value file. The format never falls.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert, assertNever } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import { type ByteStore, type Change, damaged, isFileValue, WHOLE_STORE } from "../base/byte-store.ts";
import type {
  Founding,
  InstanceRecord,
  Journal,
  JournalBase,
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
import { orDamaged, readRecord, type Scan } from "./scan.ts";

/** Appends that arrive during a write wait until this write ends. Then one write contains all waiting appends, up to this size. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024;
/** Records of at least this size are encoded in a buffer that is used again for later records, because a new large buffer takes time. */
const LARGE_BYTES = 64 * 1024;
/**
 * The record of a batch of at least this size is kept in a value file. This saves CPU time, but the write needs a second sync
 * (decision 073).
 */
export const FILED_BATCH_BYTES_MIN = 256 * 1024;
/** The approximate size of a record without its batch. */
const RECORD_BYTES = 1024;

/**
 * A call that waits for its write. It is an append or a truncation. A truncation deletes all records below an instance, and has a write of
 * its own.
 */
type Waiting = readonly JournalRecord[] | { readonly below: number };

function isAppend(waiting: Waiting): waiting is readonly JournalRecord[] {
  return Array.isArray(waiting);
}

function bytesOf(waiting: Waiting): number {
  if (!isAppend(waiting)) return GROUP_BYTES_MAX + 1;
  let bytes = 0;
  for (const record of waiting) bytes += RECORD_BYTES + (record.type === "instance" ? record.batch.length : 0);
  return bytes;
}

/** The data with which a new journal begins. */
export interface Beginning {
  readonly founding: Founding;
  readonly base: JournalBase;
  readonly keptCertificate: Certificate | null;
  readonly forgotten: JournalSummary["forgotten"];
  readonly format: number;
}

/**
 * Creates a journal in an empty store. Then moves its first records into a table, where damage to LevelDB's own log cannot destroy them.
 */
export async function foundJournal(store: ByteStore, crypto: Crypto, beginning: Beginning): Promise<Scan> {
  const { founding, base, keptCertificate, forgotten, format } = beginning;
  // Normally a replica with a new journal has not voted yet. So the journal begins with an empty clean-stop record, and the replica does
  // not abstain. But if the new journal replaces a lost one (`forgotten`), the replica may have voted, so there is no clean-stop record.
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
 * Deletes all instance records in one synced write. After this, the journal begins with the instance after `base`. It keeps the regency,
 * the newest certificate and the restrictions of a `forgotten` record. The same write raises the format to `format`, if it is lower.
 */
export async function rebaseJournal(
  store: ByteStore,
  crypto: Crypto,
  options: { scan: Scan; base: JournalBase; certificate: Certificate | null; format: number },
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
 * Returns the changes that delete the instance records with first <= instance < below, and the control records of the writes in `controls`.
 * The last change writes the control record in `kept`.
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
  readonly summary: JournalSummary;
  readonly #store: ByteStore;
  readonly #crypto: Crypto;
  readonly #queue: WriteQueue<Waiting>;
  /** Data about each instance record on disk. */
  readonly #held: HeldRecords;
  #base: JournalBase;
  #last: number;
  /** Instances below this one must not be read, because their records are already deleted or will be deleted soon. */
  #readFrom: number;
  /**
   * The first and the last instance that will have a record after all waiting writes. With these numbers, `append` checks that the caller
   * leaves out no instance.
   */
  #queuedFirst: number;
  #queuedLast: number;
  #write: number;
  #format: number;
  /** The newest control record, with all changes, even those that are not on disk yet. */
  #control: ControlRecord;
  /** The control records on disk. The keys are the numbers of their writes. */
  #controls: Map<number, ControlRecord>;
  #stop: number | null;
  /**
   * A buffer for the first large record of each write. When a write ends, the store has copied the record, so the buffer can be used again.
   */
  #spare: Buffer = Buffer.alloc(0);

  constructor(store: ByteStore, crypto: Crypto, scan: Scan) {
    const { summary, held, control } = scan;
    this.summary = summary;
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

  get base(): JournalBase {
    return this.#base;
  }

  get last(): number {
    return this.#last;
  }

  get logBytes(): number {
    return this.#held.bytes;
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

  /**
   * Returns an empty list if the missing record was deleted during the read. Otherwise the journal is damaged, and this method throws an
   * error.
   */
  #missing(instance: number): InstanceRecord[] {
    if (instance < this.#readFrom) return [];
    throw damaged("journal", `instance ${instance} is missing`, { instance });
  }

  #writeNext(waiting: readonly Waiting[]): Promise<void> {
    const [first] = waiting;
    return first && !isAppend(first) ? this.#writeTruncation(first.below) : this.#writeGroup(waiting.filter(isAppend));
  }

  /** Writes several appends together, in the order of the calls. */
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
    if (changes.length === 0) return;
    await this.#store.write(changes);
    this.#write = write;
    this.#last = this.#held.last;
  }

  #raiseFormat(group: Group, format: number): void {
    if (format <= this.#format) return;
    this.#format = format;
    group.changes.push([FOUNDING_KEY, encodeFounding(this.#crypto, this.summary.founding, format)]);
  }

  /**
   * Returns two lists of the earlier writes from which the new write (`Group`) deletes or replaces records. The control record of the new
   * write contains both lists. With them, the next start finds out whether LevelDB has lost a write. `superseded` has the earlier writes
   * without any record left. `bared` has the earlier writes whose control record was deleted, but whose instance records are still in the
   * journal.
   */
  #accountedBy({ touched, bared }: Group): { superseded: number[]; bared: number[] } {
    const left = (write: number) => this.#held.cameWith(write);
    return { superseded: touched.filter((write) => !left(write)), bared: bared.filter(left) };
  }

  async #writeTruncation(below: number): Promise<void> {
    const { first } = this.#held;
    if (below <= first) return;
    const write = this.#write + 1;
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
    this.#readFrom = below;
    await this.#store.write(dropping({ first, below, controls, kept }));
    this.#write = write;
    this.#base = base;
    this.#held.dropBelow(below);
    this.#controls = new Map([[write, this.#control]]);
    this.#stop = null;
    // The compaction runs in the background. If it fails, LevelDB frees the disk space in a later compaction.
    this.#store.compact({ from: instanceKey(first), to: instanceKey(below) }).catch(() => {});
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

  /** Stores a new regency. Within a view, `regency` and `wanted` never become lower. A new view begins with new numbers. */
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
    if (instance <= this.#last) group.supersede(this.#held.write(instance));
    group.instance(instanceKey(instance), record);
  }
}

/** Collects the content of one write. */
class Group {
  readonly changes: Change[] = [];
  readonly instances: (readonly [key: Uint8Array, record: InstanceRecord])[] = [];
  /**
   * The earlier writes from which this write deletes or replaces a record. If this write deletes a control record, the list also has the
   * writes that this control record lists.
   */
  readonly touched: number[] = [];
  /** The writes in `touched` whose control record was deleted. */
  readonly bared: number[] = [];
  cleanStop: readonly Uint8Array[] | null = null;
  needsControl = false;
  #stop: { readonly write: number; readonly control: ControlRecord | undefined } | null;

  /** `stop` is the control record that still has messages of a clean stop, or null. */
  constructor(stop: { readonly write: number; readonly control: ControlRecord | undefined } | null) {
    this.#stop = stop;
  }

  /** Adds a control record to this write. Also deletes the messages of an earlier clean stop. */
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
