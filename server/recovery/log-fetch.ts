/**
 * Fetches the log above a checkpoint from several members at once (protocol section 6). A segment is buffered only when
 * its own certificate or W signed STATUS messages prove it.
 *
 * Invariants, in addition to those of log-requests.ts
 * 1. The donor is busy sending chunks, so it is asked only for log that no other member sends in time.
 * 2. A member whose segment contradicts its own proof is not asked again.
 * 3. The last batch of a view is taken only with a certificate of a later one. Without the view link, this replica
 *    could not run in the next view, and the others may need its vote to complete the link.
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import { holdsReconfiguration } from "../../protocol/ordering/batch.ts";
import type { ViewAt } from "../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { LogRequests, RANGE_INSTANCES } from "./log-requests.ts";
import type { Offers } from "./offers.ts";
import type { ProvenLog } from "./proven-log.ts";
import { judgeSegment, type ProvenBatch, prefix, type Range, rangeOf, type Segment, segmentOf } from "./segments.ts";
import type { TransferPort } from "./transfer-contract.ts";

/** A member that had nothing new is asked again after this long. */
const NOTHING_NEW_US = 500_000;

export interface LogFetchOptions {
  readonly view: View;
  readonly viewAt: ViewAt;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly offers: Offers;
  readonly log: ProvenLog;
  /**
   * Called when an answer proves something new: missing batches, or the history digest of the state's last instance.
   */
  readonly proven: (from: ReplicaId) => void;
}

export class LogFetch {
  readonly requests: LogRequests;
  readonly #options: LogFetchOptions;
  /** The ranges of the answers being verified. */
  readonly #checking = new Map<ReplicaId, Range>();
  /** The instance below which a member has shown that it lacks the log. */
  readonly #lacksBelow = new Map<ReplicaId, number>();
  readonly #liars = new Set<ReplicaId>();
  /** The mean batch size in the last proven segment. */
  #batchBytes = 0;

  constructor(options: LogFetchOptions) {
    this.#options = options;
    this.requests = new LogRequests(options.port);
  }

  /** False if the member has lied, or is known to lack the log from `from` on. */
  serves(member: ReplicaId, from: number): boolean {
    return !this.#liars.has(member) && from >= (this.#lacksBelow.get(member) ?? 0);
  }

  /** Estimated bytes of log still to fetch. */
  get missingBytes(): number {
    const { offers, log } = this.#options;
    return Math.max(0, (offers.target - log.base - log.size) * this.#batchBytes - this.requests.partialBytes);
  }

  /** True if W members, and therefore a correct one, offer the next batch. */
  get plentiful(): boolean {
    const { offers, log, view } = this.#options;
    const next = log.base + 1;
    const able = [...offers.all].filter(
      ([id, { logFirst }]) => logFirst > 0 && logFirst <= next && this.serves(id, next),
    );
    return able.length >= view.weakQuorum;
  }

  /** Requests log up to `target`, avoiding `donor` unless it is null. */
  ask(target: number, donor: ReplicaId | null): void {
    const { view, log } = this.#options;
    this.requests.expire();
    // While chunks share this replica's link, a slow answer says nothing about its sender.
    if (donor === null) this.requests.review(view, log.through + 1);
    const { open } = this.requests;
    for (;;) {
      const range = log.gap(target, RANGE_INSTANCES, [...open.values(), ...this.#checking.values()]);
      // A full buffer still needs the batches directly above the state, because it cannot drain without them.
      if (!range || (log.full && range.from !== log.base + 1)) return;
      const willing = view.members.map(({ id }) => id).filter((id) => this.#willing(id, range.from));
      const able = willing.length > 1 ? willing.filter((id) => id !== donor) : willing;
      const source = this.requests.eligible(able).find((id) => !this.#checking.has(id));
      if (source === undefined) return;
      this.requests.ask(source, { view: view.id, regency: 0 }, range);
    }
  }

  /** True if the member claims to have the log from `from` on, and may be asked now. */
  #willing(id: ReplicaId, from: number): boolean {
    const { self, offers } = this.#options;
    const offer = offers.of(id);
    if (id === self || !offer || offer.logFirst === 0 || offer.logFirst > from || offer.decided < from) return false;
    return this.serves(id, from) && !this.requests.avoids(id);
  }

  onHistory(from: ReplicaId, message: MessageOf<"HISTORY">): void {
    if (!this.requests.answered(from, message)) return;
    if (message.batches.length === 0) {
      // The member's log no longer has this instance, whatever it has offered. Truncating a log is not a fault.
      this.#lacksBelow.set(from, Math.max(this.#lacksBelow.get(from) ?? 0, message.from + 1));
      return;
    }
    const { crypto, view, port, offers, log } = this.#options;
    const segment = segmentOf(crypto, view, message);
    const { proof } = message;
    const verdict = judgeSegment(this.#options, segment, { proof });
    // A transfer can do without a certificate that covers no batch, so it blames nobody for the votes in one.
    if (verdict.type === "contradicted" || (verdict.type === "noQuorum" && verdict.count > 0)) {
      this.#lied(from, "HISTORY_CHAIN");
    } else if (proof && verdict.type === "signed" && verdict.count > 0) {
      this.#checking.set(from, rangeOf(segment));
      port.verify(verdict.checks, (valid) => {
        this.#checking.delete(from);
        if (!verdict.holds(valid)) return this.#lied(from, "HISTORY_CERTIFICATE");
        offers.proven(proof.certificate);
        this.#add(from, prefix(segment, verdict.count));
        // A certificate does not prove its own batch, and in an idle cluster no later certificate will come.
        if (verdict.count < segment.batches.length) this.#proveByStatus(from, segment, verdict.count);
      });
    } else if (!this.#proveByStatus(from, segment, 0) && verdict.type === "signed" && log.baseDigest === null) {
      // A certificate for the first batch still proves the digest below it, against which the checkpoint is checked.
      port.verify(verdict.checks, (valid) => {
        if (verdict.holds(valid)) this.#add(from, prefix(segment, 0));
      });
    }
  }

  /** False if too few STATUS messages name a batch after the first `known`. */
  #proveByStatus(from: ReplicaId, segment: Segment, known: number): boolean {
    const { offers, port, crypto } = this.#options;
    const verdict = judgeSegment(this.#options, segment, { statuses: offers.statuses, known });
    if (verdict.type !== "signed") {
      this.requests.avoid(from, "it sent no proven batch", NOTHING_NEW_US);
      return false;
    }
    const { count } = verdict;
    // A reconfiguration ends the view, so STATUS messages do not suffice for it (invariant 3).
    const usable = holdsReconfiguration(crypto, (segment.batches[count - 1] as ProvenBatch).bytes) ? count - 1 : count;
    this.#checking.set(from, rangeOf(segment));
    port.verify(verdict.checks, (valid) => {
      this.#checking.delete(from);
      // An invalid STATUS is the fault of its signer, so the sender of the batches does not count as a liar.
      if (verdict.holds(valid)) this.#add(from, prefix(segment, usable));
      else this.requests.avoid(from, "too few replicas confirm its batches", NOTHING_NEW_US);
    });
    return true;
  }

  #add(from: ReplicaId, segment: Segment): void {
    const { log, proven } = this.#options;
    if (!log.add(segment)) {
      // A useless answer must not count as progress, and without a pause the member would be asked again at once.
      this.requests.avoid(from, "it sent nothing new", NOTHING_NEW_US);
      return;
    }
    const { batches } = segment;
    if (batches.length > 0)
      this.#batchBytes = batches.reduce((sum, { bytes }) => sum + bytes.length, 0) / batches.length;
    proven(from);
  }

  #lied(from: ReplicaId, code: string): void {
    this.#liars.add(from);
    this.#options.port.blame(from, code, true);
  }
}
