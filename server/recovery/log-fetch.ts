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
import { certificateChecksAt, type ViewAt } from "../../protocol/ordering/certificate.ts";
import type { Certificate, MessageOf } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { LogRequests, RANGE_INSTANCES } from "./log-requests.ts";
import type { Offers } from "./offers.ts";
import type { ProvenLog } from "./proven-log.ts";
import {
  type ProvenBatch,
  prefix,
  provenCount,
  type Range,
  rangeOf,
  type Segment,
  segmentOf,
  statusChecks,
} from "./segments.ts";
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
  readonly #options: LogFetchOptions;
  readonly #requests: LogRequests;
  /** The ranges of the answers being verified. */
  readonly #checking = new Map<ReplicaId, Range>();
  /** The instance below which a member has shown that it lacks the log. */
  readonly #lacksBelow = new Map<ReplicaId, number>();
  readonly #liars = new Set<ReplicaId>();
  /** The mean batch size in the last proven segment. */
  #batchBytes = 0;

  constructor(options: LogFetchOptions) {
    this.#options = options;
    this.#requests = new LogRequests(options.port);
  }

  /** False if the member has lied, or is known to lack the log from `from` on. */
  serves(member: ReplicaId, from: number): boolean {
    return !this.#liars.has(member) && from >= (this.#lacksBelow.get(member) ?? 0);
  }

  get receivedBytes(): number {
    return this.#requests.receivedBytes;
  }

  get arriving(): boolean {
    return this.#requests.arriving;
  }

  /** Estimated bytes of log still to fetch. */
  get missingBytes(): number {
    const { offers, log } = this.#options;
    return Math.max(0, (offers.target - log.base - log.size) * this.#batchBytes - this.#requests.partialBytes);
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

  onProgress(from: ReplicaId, progress: Progress): void {
    this.#requests.onProgress(from, progress);
  }

  connected(peer: ReplicaId): void {
    this.#requests.connected(peer);
  }

  disconnected(peer: ReplicaId): void {
    this.#requests.disconnected(peer);
  }

  /** Requests log up to `target`, avoiding `donor` unless it is null. */
  ask(target: number, donor: ReplicaId | null): void {
    const { view, log } = this.#options;
    this.#requests.expire();
    // While chunks share this replica's link, a slow answer says nothing about its sender.
    if (donor === null) this.#requests.review(view, log.through + 1);
    const { open } = this.#requests;
    for (;;) {
      const range = log.gap(target, RANGE_INSTANCES, [...open.values(), ...this.#checking.values()]);
      // A full buffer still needs the batches directly above the state, because it cannot drain without them.
      if (!range || (log.full && range.from !== log.base + 1)) return;
      const willing = view.members.map(({ id }) => id).filter((id) => this.#willing(id, range.from));
      const able = willing.length > 1 ? willing.filter((id) => id !== donor) : willing;
      const source = this.#requests.eligible(able).find((id) => !this.#checking.has(id));
      if (source === undefined) return;
      this.#requests.ask(source, { view: view.id, regency: 0 }, range);
    }
  }

  /** True if the member claims to have the log from `from` on, and may be asked now. */
  #willing(id: ReplicaId, from: number): boolean {
    const { self, offers } = this.#options;
    const offer = offers.of(id);
    if (id === self || !offer || offer.logFirst === 0 || offer.logFirst > from || offer.decided < from) return false;
    return this.serves(id, from) && !this.#requests.avoids(id);
  }

  onHistory(from: ReplicaId, message: MessageOf<"HISTORY">): void {
    if (!this.#requests.answered(from, message)) return;
    if (message.batches.length === 0) {
      // The member's log no longer has this instance, whatever it has offered. Truncating a log is not a fault.
      this.#lacksBelow.set(from, Math.max(this.#lacksBelow.get(from) ?? 0, message.from + 1));
      return;
    }
    const { crypto, view, viewAt } = this.#options;
    const segment = segmentOf(crypto, view, message);
    const { proof } = message;
    const count = proof ? provenCount(crypto, view, segment, proof) : 0;
    const checks = proof && count !== 0 ? certificateChecksAt(viewAt, proof.certificate) : [];
    if (count === "false" || checks === null) {
      // The certificate contradicts the batches or lacks a quorum of voters, so no correct member has sent it.
      this.#lied(from, "HISTORY_CHAIN");
      return;
    }
    if (!proof || count === 0 || checks === "unknown") {
      // A certificate for the first batch proves only the history below it. Only STATUS messages can prove the batch.
      this.#checkStatuses(from, segment, 0, proof?.certificate ?? null);
      return;
    }
    this.#checking.set(from, rangeOf(segment));
    this.#options.port.verify(checks, (valid) => {
      this.#checking.delete(from);
      if (!valid.every((ok) => ok)) {
        this.#lied(from, "HISTORY_CERTIFICATE");
        return;
      }
      this.#options.offers.proven(proof.certificate);
      this.#add(from, prefix(segment, count));
      // A certificate does not prove its own batch, and in an idle cluster no later certificate will come.
      if (count < segment.batches.length) this.#checkStatuses(from, segment, count, null);
    });
  }

  /**
   * Tries to prove the batches after the first `proven` with W signed STATUS messages. Failing that, a certificate for
   * the first batch still proves the history digest below it.
   */
  #checkStatuses(from: ReplicaId, segment: Segment, proven: number, certificate: Certificate | null): void {
    const { offers, port, view, crypto } = this.#options;
    for (let count = segment.batches.length; count > proven; count--) {
      const last = segment.batches[count - 1] as ProvenBatch;
      const { checks } = statusChecks(view, offers.statuses, last);
      // Fewer than W members might all be faulty, but a lower batch may have enough.
      if (checks.length < view.weakQuorum) continue;
      // A reconfiguration ends the view, so STATUS messages do not suffice for it (invariant 3).
      const usable = holdsReconfiguration(crypto, last.bytes) ? count - 1 : count;
      this.#checking.set(from, rangeOf(segment));
      port.verify(checks, (valid) => {
        this.#checking.delete(from);
        // An invalid STATUS is the fault of its signer, so the sender of the batches does not count as a liar.
        if (valid.filter((ok) => ok).length >= view.weakQuorum) this.#add(from, prefix(segment, usable));
        else this.#requests.avoid(from, "too few replicas confirm its batches", NOTHING_NEW_US);
      });
      return;
    }
    this.#requests.avoid(from, "it sent no proven batch", NOTHING_NEW_US);
    const fits = certificate?.instance === segment.from;
    const checks = fits ? certificateChecksAt(this.#options.viewAt, certificate) : null;
    // This certificate can add only the digest against which the checkpoint is checked, which may be known already.
    if (!checks || checks === "unknown" || this.#options.log.baseDigest !== null) return;
    port.verify(checks, (valid) => {
      if (valid.every((ok) => ok)) this.#add(from, prefix(segment, 0));
    });
  }

  #add(from: ReplicaId, segment: Segment): void {
    const { log, proven } = this.#options;
    if (!log.add(segment)) {
      // A useless answer must not count as progress, and without a pause the member would be asked again at once.
      this.#requests.avoid(from, "it sent nothing new", NOTHING_NEW_US);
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
