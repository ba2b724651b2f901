/**
 * Fetches the proven log above a checkpoint from several members at the same time (protocol section 6). This class decides which
 * range of the log each member is asked for. An answer is a segment: consecutive batches of the log. Each segment must be proven, by its
 * own certificate or by W signed STATUS messages, before it is buffered.
 *
 * Invariants, besides those of log-requests.ts
 *  1. The donor is busy sending chunks. So this replica asks the donor only for log that no other member can send.
 *  2. A member that sent a segment which contradicts its own proof is not asked again.
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import { certificateChecksAt, type ViewAt } from "../../protocol/ordering/certificate.ts";
import type { Certificate, MessageOf } from "../../protocol/ordering/messages.ts";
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
  /** Called when an answer of `from` has proven something new: missing batches, or the history digest of the last instance of the state. */
  readonly proven: (from: ReplicaId) => void;
}

export class LogFetch {
  readonly #options: LogFetchOptions;
  readonly #requests: LogRequests;
  /** For each member whose answer is being verified: the range of instances in this answer. */
  readonly #checking = new Map<ReplicaId, Range>();
  /** For each member that lacks a part of the log: the instance below which it does not have the log. */
  readonly #lacksBelow = new Map<ReplicaId, number>();
  readonly #liars = new Set<ReplicaId>();

  constructor(options: LogFetchOptions) {
    this.#options = options;
    this.#requests = new LogRequests(options.port);
  }

  /** Returns whether this member could serve the log from `from` on, as far as is known. */
  serves(member: ReplicaId, from: number): boolean {
    return !this.#liars.has(member) && from >= (this.#lacksBelow.get(member) ?? 0);
  }

  connected(peer: ReplicaId): void {
    this.#requests.connected(peer);
  }

  disconnected(peer: ReplicaId): void {
    this.#requests.disconnected(peer);
  }

  /** Asks other members for the log up to `target` that is still missing. A member gets at most one request at a time. */
  ask(target: number, donor: ReplicaId): void {
    const { view, log } = this.#options;
    this.#requests.expire();
    const { open } = this.#requests;
    for (const { id } of view.members) {
      if (open.has(id) || this.#checking.has(id)) continue;
      const range = log.gap(target, RANGE_INSTANCES, [...open.values(), ...this.#checking.values()]);
      if (!range || (log.full && range.from !== log.base + 1)) return;
      if (!this.#willing(id, range.from)) continue;
      if (id === donor && this.#othersServe(range.from, donor)) continue;
      this.#requests.ask(id, { view: view.id, regency: 0 }, range);
    }
  }

  /** Returns true if this member claims to have the log from `from` on and may be asked now. */
  #willing(id: ReplicaId, from: number): boolean {
    const { self, offers } = this.#options;
    const offer = offers.of(id);
    if (id === self || !offer || offer.logFirst === 0 || offer.logFirst > from || offer.decided < from) return false;
    return this.serves(id, from) && !this.#requests.avoids(id);
  }

  #othersServe(from: number, donor: ReplicaId): boolean {
    return this.#options.view.members.some(({ id }) => id !== donor && this.#willing(id, from));
  }

  onHistory(from: ReplicaId, message: MessageOf<"HISTORY">): void {
    if (!this.#requests.answered(from, message.from)) return;
    if (message.batches.length === 0) {
      this.#lacksBelow.set(from, Math.max(this.#lacksBelow.get(from) ?? 0, message.from + 1));
      return;
    }
    const { crypto, view, viewAt } = this.#options;
    const segment = segmentOf(crypto, view, message);
    const { proof } = message;
    const count = proof ? provenCount(crypto, view, segment, proof) : 0;
    const checks = proof && count !== 0 ? certificateChecksAt(viewAt, proof.certificate) : [];
    if (count === "false" || checks === null) {
      this.#lied(from, "HISTORY_CHAIN");
      return;
    }
    if (!proof || count === 0 || checks === "unknown") {
      // A certificate for the first batch proves only the history before this batch. So only STATUS messages of other members can prove
      // that this batch is decided.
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
      if (count < segment.batches.length) this.#checkStatuses(from, segment, count, null);
    });
  }

  /**
   * Tries to prove the batches after the first `proven` ones with W signed STATUS messages. If this is impossible, a certificate for the
   * first batch can still prove the history digest below this batch.
   */
  #checkStatuses(from: ReplicaId, segment: Segment, proven: number, certificate: Certificate | null): void {
    const { offers, port, view } = this.#options;
    for (let count = segment.batches.length; count > proven; count--) {
      const { checks } = statusChecks(view, offers.statuses, segment.batches[count - 1] as ProvenBatch);
      if (checks.length < view.weakQuorum) continue;
      this.#checking.set(from, rangeOf(segment));
      port.verify(checks, (valid) => {
        this.#checking.delete(from);
        if (valid.filter((ok) => ok).length >= view.weakQuorum) this.#add(from, prefix(segment, count));
        else this.#requests.avoid(from, NOTHING_NEW_US);
      });
      return;
    }
    this.#requests.avoid(from, NOTHING_NEW_US);
    const fits = certificate?.instance === segment.from;
    const checks = fits ? certificateChecksAt(this.#options.viewAt, certificate) : null;
    if (!checks || checks === "unknown" || this.#options.log.baseDigest !== null) return;
    port.verify(checks, (valid) => {
      if (valid.every((ok) => ok)) this.#add(from, prefix(segment, 0));
    });
  }

  #add(from: ReplicaId, segment: Segment): void {
    if (this.#options.log.add(segment)) this.#options.proven(from);
    else this.#requests.avoid(from, NOTHING_NEW_US);
  }

  #lied(from: ReplicaId, code: string): void {
    this.#liars.add(from);
    this.#options.port.blame(from, code, true);
  }
}
