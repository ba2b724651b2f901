/**
 * What this replica does as the synchronizer of the installed regency (protocol section 5): it collects STOPDATAs, selects the
 * batch with which the replicas must continue, and sends the SYNC.
 *
 * Invariants
 *  1. This replica sends at most one SYNC in a regency, and only with n-f valid STOPDATAs and the batch that they select.
 *  2. This replica sends no SYNC if it may have sent a different one before a restart (`Permission.maySync`).
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { isSmallOrder } from "../../../protocol/crypto/ed25519.ts";
import {
  type Certificate,
  type MessageOf,
  type StopData,
  stopDataStatement,
} from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../ordering/ordering.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import { checkable, keepersOf, selected, synchronizerOf } from "../state/selection.ts";

/**
 * The shortest time between two SYNCs that this replica sends to the same member. It also limits the SYNCs for higher regencies that this
 * replica receives: if two of them come from the same member within this time, the second one is ignored.
 */
export const SYNC_INTERVAL_US = 200_000;

/** A SYNC whose STOPDATAs are verified: the accept record that they select (null if they contain none), and the batch in the SYNC. */
export interface VerifiedSync {
  readonly regency: number;
  readonly selection: Certificate | null;
  readonly batch: Uint8Array;
  readonly envelopes: readonly Uint8Array[];
}

/** The part of the core that fetches the history before the instance of a SYNC: `CatchUp` in recovery/catch-up.ts. */
export interface HistorySource {
  /**
   * Call this when a certificate for this instance is verified. The certificate proves the history up to this instance. `batchDigest` is
   * the digest of the batch of this instance.
   */
  anchor(anchor: { readonly instance: number; readonly digest: Digest; readonly batchDigest: Digest }): void;
  /** Call this when batches below `instance` are missing here. The members in `sources` can send all of them. */
  historyAt(instance: number, sources: readonly ReplicaId[]): void;
}

interface Gathered {
  readonly stopData: Map<ReplicaId, StopData>;
  /** Members whose STOPDATA is being verified. Until that ends, further STOPDATAs from them are ignored. */
  readonly verifying: Set<ReplicaId>;
  /**
   * Members that reported a record whose batch no member sends. Their STOPDATAs are not used, because there are enough STOPDATAs of other
   * members.
   */
  readonly excluded: Set<ReplicaId>;
  selectedAtUs: number | null;
}

/**
 * Returns this replica's STOPDATA for a synchronizer, with its newest accept record. Returns null if this replica is not a member, may have
 * forgotten a record, or has an accept record of this regency.
 */
export function ownStopData(context: CoreContext, regency: Regency, ordering: Ordering): StopData | null {
  const { view, self, cluster, signer } = context;
  if (!ordering.permission.mayTestify) return null;
  const record = ordering.chain.newestAccepted;
  // An accept record of this regency shows that the SYNC of the regency was sent long ago. So the synchronizer needs no STOPDATA any more.
  if (record && record.regency >= regency.number) return null;
  const statement = stopDataStatement(cluster, { view: view.id, regency: regency.number, replica: self }, record);
  return { replica: self, record, signature: signer(statement) };
}

export class Gathering {
  readonly #context: CoreContext;
  readonly #regency: Regency;
  readonly #ordering: Ordering;
  readonly #history: HistorySource;
  readonly #onGathered: () => void;
  /**
   * The STOPDATAs that this replica has collected as the synchronizer. Null if it is not the synchronizer, or if it has already sent its
   * SYNC.
   */
  #gathered: Gathered | null = null;
  /** STOPDATAs for regencies that this replica has not installed yet. Only the newest one of each member is kept. */
  readonly #early = new Map<ReplicaId, MessageOf<"STOPDATA">>();
  #ownSync: MessageOf<"SYNC"> | null = null;
  readonly #syncSentUs = new Map<ReplicaId, number>();

  /** `onGathered` is called when one more STOPDATA is valid. A SYNC may be possible then. */
  constructor(
    context: CoreContext,
    regency: Regency,
    ordering: Ordering,
    history: HistorySource,
    onGathered: () => void,
  ) {
    this.#context = context;
    this.#regency = regency;
    this.#ordering = ordering;
    this.#history = history;
    this.#onGathered = onGathered;
  }

  /** The SYNC that this replica sent as synchronizer of the installed regency. */
  get ownSync(): MessageOf<"SYNC"> | null {
    return this.#ownSync;
  }

  /** Call this at the start with the SYNC that this replica sent before a clean stop. That SYNC still counts. */
  restore(sync: MessageOf<"SYNC">): void {
    this.#ownSync = sync;
  }

  regencyInstalled(): void {
    this.#ownSync = null;
    this.#gathered = null;
  }

  /** Begins to collect STOPDATAs. Call this when the installed regency is on disk and this replica is its synchronizer. */
  begin(): void {
    this.#gathered = { stopData: new Map(), verifying: new Set(), excluded: new Set(), selectedAtUs: null };
    this.#bringOwn(this.#gathered);
  }

  /** Handles the STOPDATAs that came before their regency was on disk at this replica. */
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
    if (regency > this.#regency.number || !this.#regency.journaled) {
      if ((this.#early.get(from)?.regency ?? 0) <= regency) this.#early.set(from, message);
      return null;
    }
    if (this.#ownSync) {
      this.#repeatSync(from, this.#ownSync);
      return null;
    }
    const gathered = this.#gathered;
    if (!gathered || gathered.stopData.has(from) || gathered.verifying.has(from)) return null;
    const data: StopData = { replica: from, record, signature };
    const [found] = checkable(view, regency, [data]);
    // A signature with a point of small order is refused, too. No correct replica makes such a signature, and some versions of Node.js
    // refuse it. So members that run an earlier release might refuse a SYNC that contains it.
    if (!found || isSmallOrder(signature)) return reject("ignore", "STOPDATA_INVALID");
    gathered.verifying.add(from);
    this.#context.verify(found.checks, (valid) => {
      gathered.verifying.delete(from);
      if (valid.includes(false)) this.#context.emit({ type: "misbehaved", replica: from, code: "STOPDATA_SIGNATURE" });
      else if (gathered === this.#gathered) {
        gathered.stopData.set(from, data);
        this.#onGathered();
      }
    });
    return null;
  }

  /** Sends the SYNC again to a member that installed this regency late. A SYNC is large, so the rate is limited. */
  #repeatSync(to: ReplicaId, sync: MessageOf<"SYNC">): void {
    const { nowUs } = this.#context;
    if (nowUs - (this.#syncSentUs.get(to) ?? Number.NEGATIVE_INFINITY) < SYNC_INTERVAL_US) return;
    this.#syncSentUs.set(to, nowUs);
    this.#context.send(to, sync);
  }

  /**
   * Sends the SYNC once this replica has n-f STOPDATAs and the batch that they select. Returns the content of the SYNC, or null if none was
   * sent.
   */
  trySync(): VerifiedSync | null {
    const { view, self, nowUs } = this.#context;
    const gathered = this.#gathered;
    if (!gathered || this.#ownSync || !this.#ordering.permission.maySync) return null;
    this.#bringOwn(gathered);
    const usable = [...gathered.stopData.values()].filter((data) => !gathered.excluded.has(data.replica));
    if (usable.length < view.reachable) return null;
    const chosen = usable.slice(0, view.reachable);
    const selection = selected(chosen);
    gathered.selectedAtUs ??= nowUs;
    const offered = selection ? this.#selectedBatch(selection, chosen) : this.#freeBatch();
    if (!offered) return null;
    const regency = this.#regency.number;
    const { batch, envelopes } = offered;
    this.#ownSync = { type: "SYNC", view: view.id, regency, stopData: chosen, batch, envelopes };
    this.#gathered = null;
    this.#context.broadcast(this.#ownSync);
    assert(synchronizerOf(view, regency) === self, "only the synchronizer sends SYNC");
    return { regency, selection, batch, envelopes };
  }

  /** Adds this replica's own STOPDATA, unless it is there already or this replica may not send one yet. */
  #bringOwn(gathered: Gathered): void {
    const own = gathered.stopData.has(this.#context.self)
      ? null
      : ownStopData(this.#context, this.#regency, this.#ordering);
    if (own) gathered.stopData.set(own.replica, own);
  }

  #freeBatch(): { batch: Uint8Array; envelopes: Uint8Array[] } | null {
    return this.#ordering.chain.lastDecided.instance < this.#context.firstInstance ? this.#ordering.freeBatch() : null;
  }

  /**
   * Returns the batch of the selected record. If this replica does not have this batch, the function returns null and fetches what is
   * missing: first the history before the batch, then the batch. It asks the members that may have them.
   */
  #selectedBatch(
    selection: Certificate,
    chosen: readonly StopData[],
  ): { batch: Uint8Array; envelopes: Uint8Array[] } | null {
    const { instance, digest } = selection;
    const candidate = this.#ordering.chain.candidate(instance, digest);
    // This replica cannot vote for an UPGRADE to a level that its release does not know. So it sends no SYNC with this batch. Another
    // synchronizer may have a newer release, and can continue with the batch.
    if (candidate && !candidate.votable) return null;
    if (candidate) return { batch: candidate.bytes, envelopes: [] };
    const holders = chosen.filter(({ record }) => record?.instance === instance && record.digest === digest);
    const sources = holders.map((data) => data.replica);
    if (this.#ordering.chain.lastDecided.instance < instance - 1) this.#history.historyAt(instance, sources);
    else
      this.#ordering.chain.fetchBatch(instance, digest, [
        ...new Set([...sources, ...keepersOf(this.#context.view, selection)]),
      ]);
    return null;
  }

  /**
   * The STOPDATAs select a batch. If no member sends this batch within `patienceUs`, this replica ignores the STOPDATAs that name it. It
   * does this only if there are n-f other STOPDATAs.
   */
  giveUpSelection(patienceUs: number): void {
    const { view, nowUs } = this.#context;
    const gathered = this.#gathered;
    if (!gathered || gathered.selectedAtUs === null || nowUs - gathered.selectedAtUs < patienceUs) return;
    const usable = [...gathered.stopData.values()].filter((data) => !gathered.excluded.has(data.replica));
    const selection = selected(usable.slice(0, view.reachable));
    if (!selection) return;
    const reporting = usable.filter(
      ({ record }) => record?.instance === selection.instance && record.digest === selection.digest,
    );
    if (usable.length - reporting.length < view.reachable) return;
    for (const data of reporting) gathered.excluded.add(data.replica);
    gathered.selectedAtUs = null;
  }
}
