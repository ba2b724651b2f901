/**
 * Sends parts of the log to replicas that are behind (protocol sections 4.7 and 6). It sends ranges of batches with a proof, or a
 * single batch with a given digest. While an answer for a replica is being prepared, further requests from that replica are dropped. That
 * replica sends them again later.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { HISTORY_BATCHES_MAX, HISTORY_BYTES_MAX } from "../../protocol/base/limits.ts";
import { holdsUpgrade, isOutlined } from "../../protocol/ordering/batch.ts";
import type { Certificate, HistoryProof, Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { InstanceRecord, Journal } from "../../storage/base/contract.ts";

/**
 * To find a certificate that proves a range of records, at most this many records after the range are read. Some records have no
 * certificate: those whose batch was already decided when this replica fetched it from another replica.
 */
const LOOK_AHEAD = 64;
/** The value of `previous` in an answer without batches. */
const NO_DIGEST = "\0".repeat(32) as Digest;

export interface LogServerPort {
  /** Returns the current view and regency, which every message contains. */
  place(): { readonly view: number; readonly regency: number };
  send(to: ReplicaId, message: Message): void;
  /** The last instance about which this replica may learn anything. */
  lastFor(to: ReplicaId): number;
  /**
   * Checks the signatures of a certificate, and resolves to true if they are valid. This is necessary because a certificate is written to
   * the journal while its signatures are still being checked (section 4.3). If this replica sent an invalid certificate, the other replicas
   * would believe that this replica is faulty.
   */
  holds(certificate: Certificate): Promise<boolean>;
  /** Called if the journal cannot be read: then this replica's storage is damaged. */
  failed(error: unknown): void;
}

/**
 * Returns how many of these batches may be in one answer. An answer with an UPGRADE ends before the first "QBT3" batch after it. A release
 * that does not know level 5 cannot compute the digest of such a batch. It would take the whole answer for a lie, and would never learn of
 * the UPGRADE (protocol section 9, rule 5).
 */
function sendableCount(batches: readonly Uint8Array[]): number {
  const outlined = batches.findIndex(isOutlined);
  return outlined > 0 && batches.slice(0, outlined).some(holdsUpgrade) ? outlined : batches.length;
}

export class LogServer {
  readonly #journal: Journal;
  readonly #port: LogServerPort;
  readonly #serving = new Set<ReplicaId>();

  constructor(journal: Journal, port: LogServerPort) {
    this.#journal = journal;
    this.#port = port;
  }

  /**
   * Calls `then` with this replica's history digest at an instance. If the log does not contain this instance any more, `then` is not
   * called.
   */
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
    if (from <= last) this.#serve(to, () => this.segment(from, Math.min(upTo, last), last));
  }

  /**
   * Returns a HISTORY message with as many batches as fit, beginning with the instance `from`, and a proof for them. The message has no
   * batches if the log does not contain `from` any more. The proof names no instance after `proofUpTo`.
   */
  async segment(from: number, upTo: number, proofUpTo = Number.POSITIVE_INFINITY): Promise<MessageOf<"HISTORY">> {
    const limits = { maxRecords: HISTORY_BATCHES_MAX, maxBytes: HISTORY_BYTES_MAX };
    const found = await this.#journal.range({ from, to: upTo, ...limits });
    const records = found.slice(0, sendableCount(found.map((record) => record.batch)));
    const previous = await this.#journal.digestAt(from - 1);
    const place = this.#port.place();
    if (records.length === 0 || previous === null) {
      return { type: "HISTORY", ...place, from, previous: NO_DIGEST, batches: [], proof: null };
    }
    const proof = await this.#proof(records, proofUpTo);
    return { type: "HISTORY", ...place, from, previous, batches: records.map((record) => record.batch), proof };
  }

  /**
   * Returns the best proof for a range of records. This is the nearest valid certificate after the range or, if there is none, the last
   * valid one within the range.
   */
  async #proof(records: readonly InstanceRecord[], upTo: number): Promise<HistoryProof | null> {
    const last = records.at(-1) as InstanceRecord;
    const links: Digest[] = [];
    for (let instance = last.instance + 1; links.length < LOOK_AHEAD && instance <= upTo; instance++) {
      const beyond = await this.#journal.read(instance);
      if (!beyond) break;
      links.push(beyond.batchDigest);
      const { certificate } = beyond;
      if (certificate && (await this.#port.holds(certificate))) return { links, certificate };
    }
    for (const { certificate } of records.toReversed()) {
      if (certificate && (await this.#port.holds(certificate))) return { links: [], certificate };
    }
    return null;
  }

  batch(to: ReplicaId, instance: number, digest: Digest): void {
    this.#serve(to, async () => {
      const record = await this.#journal.read(instance);
      if (record?.digest !== digest) return null;
      return { type: "BATCH", ...this.#port.place(), instance, digest, batch: record.batch };
    });
  }

  #serve(to: ReplicaId, work: () => Promise<Message | null>): void {
    if (this.#serving.has(to)) return;
    this.#serving.add(to);
    work()
      .then((message) => {
        if (message) this.#port.send(to, message);
      })
      .catch((error: unknown) => this.#port.failed(error))
      .finally(() => this.#serving.delete(to));
  }
}
