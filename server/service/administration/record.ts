/**
 * The change record: executed and refused statements (protocol section 11). Entries stay on disk; only results and the
 * subjects' numbers are in memory.
 *
 * Invariants:
 * 1. The entries have consecutive *positions*, from `first` to below `next`. The newest entry is never cut.
 * 2. Within a subject, numbers rise with the position. The caller ensures this.
 * 3. Everything in memory follows from the entries, so it is the same after a restart or a state transfer.
 *
 *   a u53 position  -> see `encodeRecordEntry`
 */

import { partitionPoint } from "../../../protocol/base/binary-search.ts";
import { bytesOf, type Digest, keepable } from "../../../protocol/base/bytes.ts";
import { assert, Malformed, QuorateError } from "../../../protocol/base/errors.ts";
import { readWhole } from "../../../protocol/base/layout.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import {
  decodeRecordEntry,
  encodeRecordEntry,
  PARTY_SUBJECT,
  type RecordEntry,
  type RecordLimits,
  type Removal,
  removalIn,
  subjectOf,
} from "../../../protocol/governance/record.ts";
import { encodeAdministrationResult, statementDigest } from "../../../protocol/ordering/administration.ts";
import { numberName, RECORD_SPACE, type ReplicatedState } from "../state.ts";

/** Approximate heap usage per entry. */
const HELD_BYTES_EACH = 240;
/** The encoded result "executed", shared by nearly all entries to save memory. */
const EXECUTED = new Uint8Array(encodeAdministrationResult({ type: "executed" }));

/**
 * The subject under which all refused party REVOKEs are recorded; it applies to every party. Level 6 already records
 * them here, as malformed.
 */
const REFUSED_REVOCATIONS = "revoke";

/** A recorded statement. */
export interface Judged {
  readonly number: number;
  readonly digest: Digest;
  readonly result: Uint8Array;
}

export interface RecordOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly state: Pick<ReplicatedState, "get" | "set" | "delete">;
  readonly limits: RecordLimits;
}

export class StatementRecord {
  readonly #options: RecordOptions;
  readonly #results = new Map<Digest, Uint8Array>();
  readonly #numbers = new Map<string, number>();
  /** The latest removal of each party, by subject. */
  readonly #removals = new Map<string, Removal>();
  #first = 0;
  #next = 0;
  #bytes = 0;
  #highest = 0;

  constructor(options: RecordOptions) {
    this.#options = options;
  }

  /** The position of the oldest entry, which equals the number of dropped entries. */
  get first(): number {
    return this.#first;
  }

  get next(): number {
    return this.#next;
  }

  /** The highest statement number, or 0. It may belong to an entry that was cut since startup. */
  get highest(): number {
    return this.#highest;
  }

  get heldBytes(): number {
    return this.#results.size * HELD_BYTES_EACH;
  }

  /** The number of the subject's newest entry, if any. */
  numberOf(subject: string): number | undefined {
    const own = this.#numbers.get(subject);
    const shared = subject.startsWith(PARTY_SUBJECT) ? this.#numbers.get(REFUSED_REVOCATIONS) : undefined;
    return shared === undefined ? own : Math.max(own ?? 0, shared);
  }

  removalOf(party: string): Removal | undefined {
    return this.#removals.get(PARTY_SUBJECT + party);
  }

  resultOf(statement: Digest): Uint8Array | undefined {
    return this.#results.get(statement);
  }

  /** The position of the first entry at or after the instance; `next` if there is none. */
  positionOf(instance: number): number {
    return partitionPoint(this.#first, this.#next, (at) => decodeRecordEntry(this.read(at)).instance < instance);
  }

  /** The encoded entry. @throws QuorateError STORAGE_DAMAGED */
  read(position: number): Uint8Array {
    assert(position >= this.#first && position < this.#next, "only entries of the record are read");
    const value = this.#options.state.get(RECORD_SPACE + numberName(position));
    if (value) return value;
    const message = "the stored state lacks an entry of the record; rebuild it from the journal or from peers";
    throw new QuorateError("STORAGE_DAMAGED", message, { store: "state" });
  }

  /**
   * Appends an entry. Returns the statements evicted to make room, whose numbers the caller must keep blocked. For a
   * party's removal, the number is its `horizon`.
   */
  append(entry: RecordEntry): Judged[] {
    const { state, limits } = this.#options;
    const value = encodeRecordEntry(entry);
    state.set(RECORD_SPACE + numberName(this.#next), value);
    this.#index(entry, value.length);
    const cut: Judged[] = [];
    while (this.#size > 1 && (this.#size > limits.entriesMax || this.#bytes > limits.bytesMax)) cut.push(this.#cut());
    return cut;
  }

  /** @throws Malformed, including for a gap before this entry */
  load(key: string, value: Uint8Array): void {
    const position = readWhole(bytesOf(key.slice(RECORD_SPACE.length)), (reader) => reader.u53());
    if (this.#size === 0) {
      this.#first = position;
      this.#next = position;
    }
    if (position !== this.#next) throw new Malformed("STORED_RECORD");
    this.#index(decodeRecordEntry(value), value.length);
  }

  get #size(): number {
    return this.#next - this.#first;
  }

  #index(entry: RecordEntry, bytes: number): void {
    const { number, digest, result } = this.#judged(entry);
    this.#results.set(digest, keepable(result));
    const subject = this.#subjectOf(entry);
    this.#numbers.set(subject, number);
    const removal = removalIn(entry);
    if (removal) this.#removals.set(subject, removal);
    this.#highest = Math.max(this.#highest, number);
    this.#bytes += bytes;
    this.#next++;
  }

  #cut(): Judged {
    const value = this.read(this.#first);
    const entry = decodeRecordEntry(value);
    const judged = this.#judged(entry);
    const subject = this.#subjectOf(entry);
    this.#results.delete(judged.digest);
    if (this.#numbers.get(subject) === judged.number) this.#numbers.delete(subject);
    if (!this.#numbers.has(subject)) this.#removals.delete(subject);
    this.#bytes -= value.length;
    this.#options.state.delete(RECORD_SPACE + numberName(this.#first++));
    return { ...judged, number: removalIn(entry)?.horizon ?? judged.number };
  }

  #subjectOf({ statement, result }: RecordEntry): string {
    const subject = subjectOf(this.#options.crypto, statement);
    return subject.startsWith(PARTY_SUBJECT) && result.type !== "executed" ? REFUSED_REVOCATIONS : subject;
  }

  #judged({ statement, result }: RecordEntry): Judged {
    const { crypto, cluster } = this.#options;
    return {
      number: statement.number,
      digest: statementDigest(crypto, cluster, statement),
      result: result.type === "executed" ? EXECUTED : new Uint8Array(encodeAdministrationResult(result)),
    };
  }
}
