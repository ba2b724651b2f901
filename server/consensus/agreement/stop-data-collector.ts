/**
 * The synchronizer's part of a leader change: collect STOPDATAs, select the batch, send the SYNC (protocol section 5).
 *
 * Invariants
 * 1. At most one SYNC is sent in a regency, and only with n-f valid STOPDATAs and the batch that they select.
 * 2. None is sent if another one may have been sent before a restart (`Permission.maySync`).
 * 3. None is sent once votes show that the regency has had a SYNC, which a disk that was restored unnoticed can hide.
 */

import { assert, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { isSmallOrder } from "../../../protocol/crypto/ed25519.ts";
import {
  type Certificate,
  encodeMessage,
  type MessageOf,
  type StopData,
  stopDataStatement,
} from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { Ordering } from "./ordering.ts";
import type { HistorySource, Policy } from "./policy.ts";
import type { Regency } from "./regency.ts";
import { checkable, keepersOf, selected, synchronizerOf } from "./selection.ts";

/**
 * Minimum interval between SYNCs sent to one member, and between SYNCs for higher regencies accepted from one member.
 */
export const SYNC_INTERVAL_US = 200_000;

/** `selection` is null if no STOPDATA has an accept record. */
export interface VerifiedSync {
  readonly regency: number;
  readonly selection: Certificate | null;
  readonly batch: Uint8Array;
  readonly envelopes: readonly Uint8Array[];
}

interface Gathered {
  readonly stopData: Map<ReplicaId, StopData>;
  readonly verifying: Set<ReplicaId>;
  /** Members that reported a batch that could not be fetched. */
  readonly excluded: Set<ReplicaId>;
  selectedAtUs: number | null;
}

/** This replica's STOPDATA. Null if it is not a member, or may have lost an accept record. */
export function ownStopData(context: AgreementContext, regency: Regency, ordering: Ordering): StopData | null {
  const { view, self, cluster, signer } = context;
  // A STOPDATA that omits a lost accept record could let the synchronizer replace a decided batch.
  if (!ordering.permission.mayTestify) return null;
  const record = ordering.chain.newestAccepted;
  // An accept record of this regency means that the leader change is already complete.
  if (record && record.regency >= regency.number) return null;
  assert(regency.journaled, "a STOPDATA follows the journal record of its regency");
  const statement = stopDataStatement(cluster, { view: view.id, regency: regency.number, replica: self }, record);
  return { replica: self, record, signature: signer(statement) };
}

export class StopDataCollector {
  readonly #context: AgreementContext;
  readonly #policy: Policy;
  readonly #regency: Regency;
  readonly #ordering: Ordering;
  readonly #history: HistorySource;
  readonly #onGathered: () => void;
  /** Null unless this replica is the synchronizer and has not sent its SYNC. */
  #gathered: Gathered | null = null;
  /** Each member's newest STOPDATA for a regency that is not installed yet. */
  readonly #early = new Map<ReplicaId, MessageOf<"STOPDATA">>();
  #ownSync: MessageOf<"SYNC"> | null = null;
  #syncBytes = 0;
  readonly #syncSentUs = new Map<ReplicaId, number>();

  constructor(
    context: AgreementContext,
    policy: Policy,
    regency: Regency,
    ordering: Ordering,
    history: HistorySource,
    onGathered: () => void,
  ) {
    this.#context = context;
    this.#policy = policy;
    this.#regency = regency;
    this.#ordering = ordering;
    this.#history = history;
    this.#onGathered = onGathered;
  }

  get ownSync(): MessageOf<"SYNC"> | null {
    return this.#ownSync;
  }

  regencyInstalled(): void {
    this.#ownSync = null;
    this.#gathered = null;
  }

  begin(): void {
    this.#gathered = { stopData: new Map(), verifying: new Set(), excluded: new Set(), selectedAtUs: null };
    this.#bringOwn(this.#gathered);
  }

  takeEarly(): void {
    for (const [from, message] of [...this.#early]) {
      if (message.regency > this.#regency.number) continue;
      this.#early.delete(from);
      this.onStopData(from, message);
    }
  }

  onStopData(from: ReplicaId, message: MessageOf<"STOPDATA">): Rejection | null {
    const { view, self } = this.#context;
    const { regency, record, signature } = message;
    if (synchronizerOf(view, regency) !== self || regency < this.#regency.number) return null;
    // The sender installed the regency first. It repeats its STOPDATA only after a timeout, so keep this one. One for
    // each member bounds the memory.
    if (regency > this.#regency.number || !this.#regency.journaled) {
      if ((this.#early.get(from)?.regency ?? 0) <= regency) this.#early.set(from, message);
      return null;
    }
    // A member repeats its STOPDATA until it has the SYNC, so the sender may have missed that.
    if (this.#ownSync) {
      this.#repeatSync(from, this.#ownSync);
      return null;
    }
    // The SYNC was lost in a restart, and one follower cannot change the leader. A decision in this regency serves it
    // instead.
    if (view.mode === "cft" && this.#regency.isSynced) this.#context.tell((part) => part.onDecisionWanted?.());
    const gathered = this.#gathered;
    // Each member counts once, so its repetitions need no further signature checks.
    if (!gathered || gathered.stopData.has(from) || gathered.verifying.has(from)) return null;
    const data: StopData = { replica: from, record, signature };
    const [found] = checkable(view, regency, [data]);
    // Some versions of Node.js refuse a signature with a point of small order, so a member on an earlier release might
    // refuse the whole SYNC. No correct replica makes one.
    if (!found || isSmallOrder(signature)) return reject("ignore", "STOPDATA_INVALID");
    gathered.verifying.add(from);
    this.#context.verify(found.checks, (valid) => {
      gathered.verifying.delete(from);
      // Another regency may have been installed during the verification, or the SYNC sent. `gathered` is then stale.
      if (valid.includes(false)) this.#context.emit({ type: "misbehaved", replica: from, code: "STOPDATA_SIGNATURE" });
      else if (gathered === this.#gathered) {
        gathered.stopData.set(from, data);
        this.#onGathered();
      }
    });
    return null;
  }

  /** Resends the SYNC to a member that installed the regency late. */
  #repeatSync(to: ReplicaId, sync: MessageOf<"SYNC">): void {
    // A SYNC carries a whole batch. Answering every STOPDATA would fill a slow link with copies.
    if (!this.#policy.mayRepeat("SYNC", to, this.#syncBytes, this.#syncSentUs.get(to) ?? 0)) return;
    this.#syncSentUs.set(to, this.#context.nowUs);
    this.#context.send(to, sync);
  }

  /** Null until there are n-f STOPDATAs and the batch that they select. */
  trySync(): VerifiedSync | null {
    const { view, self, nowUs } = this.#context;
    const gathered = this.#gathered;
    if (!gathered || this.#ownSync || !this.#ordering.permission.maySync) return null;
    // Votes prove a SYNC that this replica has forgotten (invariant 3). A second one might select another batch.
    if (this.#regency.isSynced) return null;
    // Vote recovery may still have forbidden this replica's own STOPDATA when the regency began.
    this.#bringOwn(gathered);
    const usable = [...gathered.stopData.values()].filter((data) => !gathered.excluded.has(data.replica));
    // Fewer than n-f could miss every correct member that accepted a decided batch. More may never come.
    if (usable.length < view.reachable) return null;
    const chosen = usable.slice(0, view.reachable);
    const selection = selected(chosen);
    gathered.selectedAtUs ??= nowUs;
    // A selected batch may be decided somewhere, so it must be proposed again. Without one, any batch is safe.
    const offered = selection ? this.#selectedBatch(selection, chosen) : this.#freeBatch();
    if (!offered) return null;
    assert(this.#regency.journaled, "a SYNC follows the journal record of its regency");
    assert(new Set(chosen.map(({ replica }) => replica)).size >= view.reachable, "a SYNC has n-f STOPDATAs");
    const regency = this.#regency.number;
    const { batch, envelopes } = offered;
    this.#ownSync = { type: "SYNC", view: view.id, regency, stopData: chosen, batch, envelopes };
    this.#gathered = null;
    this.#syncBytes = encodeMessage(this.#ownSync).length;
    for (const { id } of view.members) this.#syncSentUs.set(id, nowUs);
    this.#context.broadcast(this.#ownSync);
    assert(synchronizerOf(view, regency) === self, "only the synchronizer sends SYNC");
    return { regency, selection, batch, envelopes };
  }

  #bringOwn(gathered: Gathered): void {
    const own = gathered.stopData.has(this.#context.self)
      ? null
      : ownStopData(this.#context, this.#regency, this.#ordering);
    if (own) gathered.stopData.set(own.replica, own);
  }

  #freeBatch(): { batch: Uint8Array; envelopes: Uint8Array[] } | null {
    // A free batch is for the view's first instance, so it must not be offered once that is decided.
    return this.#ordering.chain.lastDecided.instance < this.#context.firstInstance
      ? this.#ordering.proposer.freeBatch()
      : null;
  }

  /** Returns null while the batch is missing. The preceding history is fetched first, then the batch. */
  #selectedBatch(
    selection: Certificate,
    chosen: readonly StopData[],
  ): { batch: Uint8Array; envelopes: Uint8Array[] } | null {
    const { instance, digest } = selection;
    const candidate = this.#ordering.chain.candidate(instance, digest);
    // An UPGRADE to an unknown level is left to a synchronizer with a newer release.
    if (candidate && !candidate.votable) return null;
    // A selected batch needs no envelopes, because its requests are not authenticated again.
    if (candidate) return { batch: candidate.bytes, envelopes: [] };
    const holders = chosen.filter(({ record }) => record?.instance === instance && record.digest === digest);
    const sources = holders.map((data) => data.replica);
    // The digest covers all earlier batches too, so the batch cannot be checked against it without them.
    if (this.#ordering.chain.lastDecided.instance < instance - 1) this.#history.historyAt(instance, sources);
    else
      this.#ordering.chain.fetchBatch(instance, digest, [
        ...new Set([...sources, ...keepersOf(this.#context.view, selection)]),
      ]);
    return null;
  }

  /**
   * If the selected batch does not arrive in time, ignores the STOPDATAs that name it, provided that n-f others remain.
   */
  giveUpSelection(selectionUs: number): void {
    const { view, nowUs } = this.#context;
    const gathered = this.#gathered;
    if (!gathered || gathered.selectedAtUs === null || nowUs - gathered.selectedAtUs < selectionUs) return;
    const usable = [...gathered.stopData.values()].filter((data) => !gathered.excluded.has(data.replica));
    const selection = selected(usable.slice(0, view.reachable));
    if (!selection) return;
    const reporting = usable.filter(
      ({ record }) => record?.instance === selection.instance && record.digest === selection.digest,
    );
    // A member could stall every leader change by reporting a batch that nobody serves. Leaving it out is safe only if
    // n-f others remain, because any n-f STOPDATAs preserve a decided batch.
    if (usable.length - reporting.length < view.reachable) return;
    for (const data of reporting) gathered.excluded.add(data.replica);
    gathered.selectedAtUs = null;
  }
}
