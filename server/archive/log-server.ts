/**
 * Serves the log to replicas that are behind (protocol sections 4.7 and 6): a range of batches with a proof, or one
 * batch by its digest. While an answer for a replica is being prepared, its further requests of that kind are dropped,
 * and it retries them.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { HISTORY_BATCHES_MAX, HISTORY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Certificate, HistoryProof, Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { InstanceRecord, Journal } from "../../storage/base/contract.ts";

/** How many records to read beyond a range to find a certificate. Batches fetched during catch-up may have none. */
const LOOK_AHEAD = 64;
/** A placeholder for the `previous` digest in a response without batches. */
const NO_DIGEST = "\0".repeat(32) as Digest;

export interface LogServerPort {
  place(): { readonly view: number; readonly regency: number };
  send(to: ReplicaId, message: Message): void;
  /** The last instance that may be served to `to`. */
  lastFor(to: ReplicaId): number;
  /**
   * Verifies a certificate before it is sent. Certificates are journaled before their signatures are checked (section
   * 4.3), and an invalid one would make this replica look faulty.
   */
  holds(certificate: Certificate): Promise<boolean>;
  /** The journal cannot be read: the storage is damaged. */
  failed(error: unknown): void;
}

export interface LogSource extends Pick<LogServerPort, "place" | "holds"> {
  readonly journal: Journal;
  /** See `LOOK_AHEAD`. At most `HISTORY_BATCHES_MAX`. */
  readonly lookAhead: number;
}

/**
 * As many batches from `from` on as fit, with a proof that names no instance after `proofUpTo`. No batches if the log
 * no longer has `from`.
 */
export async function historySegment(
  source: LogSource,
  { from, upTo, proofUpTo = Number.POSITIVE_INFINITY }: { from: number; upTo: number; proofUpTo?: number },
): Promise<MessageOf<"HISTORY">> {
  const limits = { maxRecords: HISTORY_BATCHES_MAX, maxBytes: HISTORY_BYTES_MAX };
  const records = await source.journal.range({ from, to: upTo, ...limits });
  const previous = await source.journal.digestAt(from - 1);
  const place = source.place();
  if (records.length === 0 || previous === null) {
    return { type: "HISTORY", ...place, from, previous: NO_DIGEST, batches: [], proof: null };
  }
  const proof = await proofOf(source, records, proofUpTo);
  return { type: "HISTORY", ...place, from, previous, batches: records.map((record) => record.batch), proof };
}

/** The nearest valid certificate after the range, or else the last valid one within it. */
async function proofOf(
  source: LogSource,
  records: readonly InstanceRecord[],
  upTo: number,
): Promise<HistoryProof | null> {
  const last = records.at(-1) as InstanceRecord;
  const links: Digest[] = [];
  for (let instance = last.instance + 1; links.length < source.lookAhead && instance <= upTo; instance++) {
    const beyond = await source.journal.read(instance);
    if (!beyond) break;
    links.push(beyond.batchDigest);
    const { certificate } = beyond;
    if (certificate && (await source.holds(certificate))) return { links, certificate };
  }
  for (const { certificate } of records.toReversed()) {
    if (certificate && (await source.holds(certificate))) return { links: [], certificate };
  }
  return null;
}

export class LogServer {
  readonly #journal: Journal;
  readonly #port: LogServerPort;
  readonly #source: LogSource;
  readonly #serving = { history: new Set<ReplicaId>(), batch: new Set<ReplicaId>() };

  constructor(journal: Journal, port: LogServerPort) {
    this.#journal = journal;
    this.#port = port;
    this.#source = {
      journal,
      lookAhead: LOOK_AHEAD,
      place: () => port.place(),
      holds: (certificate) => port.holds(certificate),
    };
  }

  /** `then` is not called if the log no longer has the instance. */
  digestAt(instance: number, then: (digest: Digest) => void): void {
    this.#journal.digestAt(instance).then(
      (digest) => {
        if (digest !== null) then(digest);
      },
      (error: unknown) => this.#port.failed(error),
    );
  }

  history(to: ReplicaId, from: number, upTo: number): void {
    const last = this.#port.lastFor(to);
    if (from <= last) this.#serve(this.#serving.history, to, () => this.segment(from, Math.min(upTo, last), last));
  }

  segment(from: number, upTo: number, proofUpTo = Number.POSITIVE_INFINITY): Promise<MessageOf<"HISTORY">> {
    return historySegment(this.#source, { from, upTo, proofUpTo });
  }

  batch(to: ReplicaId, instance: number, digest: Digest): void {
    this.#serve(this.#serving.batch, to, async () => {
      const record = await this.#journal.read(instance);
      if (record?.digest !== digest) return null;
      return { type: "BATCH", ...this.#port.place(), instance, digest, batch: record.batch };
    });
  }

  #serve(serving: Set<ReplicaId>, to: ReplicaId, work: () => Promise<Message | null>): void {
    if (serving.has(to)) return;
    serving.add(to);
    work()
      .then((message) => {
        if (message) this.#port.send(to, message);
      })
      .catch((error: unknown) => this.#port.failed(error))
      .finally(() => serving.delete(to));
  }
}
