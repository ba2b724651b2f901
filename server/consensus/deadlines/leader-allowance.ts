/**
 * How much time a leader gets (protocol section 5, "Reasons and timers" and "Slow links and disks"). The core reports
 * events, and asks for two allowances:
 *
 * - `isLate`, for the deadlines. While anything waits, the acting leader owes its SYNC within T, and then each decision
 *   within 2 T, plus the time that distance, disks and the batch's transfer explain. A wait counts from the start of
 *   the leader's regency or turn at the earliest (suspicion.ts). T doubles with each regency that ends without a
 *   decision. The allowance is computed anew at each check, so it can shrink during a wait.
 * - `forBackstopUs`, for the one deadline that no decision renews (backstop.ts).
 *
 * Invariants
 * 1. An allowance only delays STOPs, so agreement does not depend on it.
 * 2. It follows from what this replica has measured, never from a peer's claim.
 * 3. A silent leader gets extra time only for the distance, because lost packets silence a correct one too.
 * 4. A hung leader causes neither syncs nor decisions, so every memory of slowness also ends without them.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ticket } from "../agreement/effects.ts";
import { overlapUs, type Period } from "./period.ts";
import { SLOWNESS_KEPT_TIMES, SMALL_BYTES, TIMES_T } from "./timing.ts";

/** T grows to at most 32 times its initial value. */
const DOUBLINGS_MAX = 5;
/** A member loses the doublings once it has sent nothing for `TIMES_T.silence`, and for this many STATUS intervals. */
const SILENT_HEARTBEATS = 8;
/** Silence for fewer heartbeats than this is always tolerated. */
const PAUSE_HEARTBEATS = 3;

/** Round trips allowed per instance: its own messages, and two consecutive retransmission timeouts of TCP. */
export const ROUND_TRIPS = 6;
/** Disk syncs allowed per instance: a write may wait for the previous one, and a quorum's disks vary in speed. */
export const SYNCS = 3;

/** The caps limit how far one stall extends the deadlines. The higher one applies only until a later sync is faster. */
const SYNC_US_MAX = 10_000_000;
const SLOWNESS_US_MAX = 60_000_000;
/**
 * A slow sync, or a slow leader change after which nothing is decided, is remembered for this many times its length.
 */
const KEPT_TIMES = 4;
/** A disk that seems slower than this is probed once it has been idle for `PROBE_IDLE_US`. */
const PROBED_US_MIN = 1_000_000;
const PROBE_IDLE_US = 8_000_000;
/**
 * A sync may take this many times as long as a probe, which is a sync without data. With a small factor, members whose
 * disks stay slow would forget that while they wait for slower ones, and replace every leader.
 */
const PROBE_TIMES = 12;

/**
 * Clients may share the downlink. And 2% loss at a round trip of 400 ms slows TCP to a fifth of the default minimum
 * rate on average, and to a third of that for some seconds.
 */
const CONGESTED_TIMES = 16;
/**
 * A member that is also fetching the log gets a proposal at half the rate, because the two lanes of a link alternate.
 */
const SLOWEST_MEMBER_TIMES = 2;

export interface AllowanceSettings {
  /** This replica, which never counts as silent. */
  readonly self: ReplicaId;
  /** T; 1 s by default. */
  readonly requestTimeoutMs: number;
  /** The interval of heartbeats; 250 ms by default. */
  readonly statusIntervalMs: number;
  /** The time for a message at the minimum rate of a link; at most `transferUsMax`, that of 2 MiB. */
  readonly link: { transferUs(bytes: number): number; readonly transferUsMax: number };
}

/** What the acting leader owes. */
export interface Wait {
  readonly duty: "sync" | "decision";
  readonly leader: ReplicaId;
  readonly sinceUs: number;
  /** A rotating leader that failed recently gets less time, or each turn of a dead member would cost a full timeout. */
  readonly onProbation: boolean;
  /** True for a synchronizer that has sent neither its SYNC nor its STOP, although a quorum has sent theirs. */
  readonly lagsBehindQuorum: boolean;
  /** The result of `transfer`. */
  readonly transfer: Period | null;
  /** Until then the leader may be fetching a request of over 4 KiB, or this replica may not know that it is ordered. */
  readonly excusedUntilUs: number;
}

/** A proposal of which this replica has at least the first piece. */
export interface Arrival {
  readonly bytes: number;
  readonly firstPieceUs: number;
  readonly lastPieceUs: number;
  readonly isComplete: boolean;
  /** True if this replica has proposed it. */
  readonly isOwn: boolean;
}

export class LeaderAllowance {
  readonly #settings: AllowanceSettings;
  readonly #baseUs: number;
  readonly #silentUs: number;

  #doublings = 0;
  #decidedInRegency = true;
  #decidedUs = 0;
  #regencySinceUs = 0;
  #roundTripUs = 0;

  readonly #heardUs = new Map<ReplicaId, number>();
  #listeningSinceUs: number | null = null;
  /** When a silent member was last heard again. */
  #returnedUs = 0;

  /** When each sync in progress began. */
  readonly #openSyncs = new Map<Ticket, number>();
  #lastSync = { tookUs: 0, endedUs: 0 };
  #slowestSync = { tookUs: 0, keptUntilUs: 0 };
  #probeSinceUs: number | null = null;
  #probeEndedUs = 0;

  /** When this replica last wanted no leader change. */
  #contentUs = 0;
  /** A recent leader change whose STOPs took longer than T, although no member was absent. */
  #slowChange: { readonly tookUs: number; readonly keptUntilUs: number } | null = null;

  constructor(settings: AllowanceSettings) {
    this.#settings = settings;
    this.#baseUs = settings.requestTimeoutMs * 1_000;
    this.#silentUs = Math.max(TIMES_T.silence * this.#baseUs, SILENT_HEARTBEATS * settings.statusIntervalMs * 1_000);
  }

  // ---- allowances

  /** Whether the leader has missed its deadline. */
  isLate(wait: Wait, nowUs: number): boolean {
    const { duty, leader, sinceUs, onProbation } = wait;
    const plainUs = (onProbation ? TIMES_T.probation : TIMES_T)[duty] * this.timeoutOfUs(leader, nowUs);
    const limitUs = plainUs + this.distanceUs;
    if (nowUs - sinceUs < limitUs) return false;
    // A leader with a slow link or disk still sends STATUS. More time would only delay replacing a dead one.
    if (this.#isSilentFor(leader, nowUs, limitUs)) return true;
    const fromUs = Math.max(sinceUs, wait.excusedUntilUs);
    return nowUs - fromUs - overlapUs(wait.transfer, fromUs, nowUs) - this.diskUs(nowUs, wait) >= limitUs;
  }

  /** What an instance may add to the backstop. Not a slow leader change, which faulty members can prolong. */
  forBackstopUs(nowUs: number): number {
    return SYNCS * this.syncUs(nowUs, SLOWNESS_US_MAX) + this.distanceUs;
  }

  // ---- their parts

  /** T with its doublings. */
  get timeoutUs(): number {
    return this.#baseUs * 2 ** this.#doublings;
  }

  /** A longer T helps a slow leader but not a dead one, so a silent member gets the initial value. */
  timeoutOfUs(member: ReplicaId, nowUs: number): number {
    return this.silenceUs(member, nowUs) >= this.#silentUs ? this.#baseUs : this.timeoutUs;
  }

  /** A member that was never heard cannot have been silent for longer than this replica has listened. */
  silenceUs(member: ReplicaId, nowUs: number): number {
    return member === this.#settings.self ? 0 : nowUs - (this.#heardUs.get(member) ?? this.#listeningSinceUs ?? nowUs);
  }

  get distanceUs(): number {
    return ROUND_TRIPS * this.#roundTripUs;
  }

  /**
   * The time for this replica's disk or, if that is more, for those of a quorum, which a slow leader change has shown.
   * A synchronizer that lags is slower than that quorum, so it gets only the first.
   */
  diskUs(nowUs: number, { lagsBehindQuorum } = { lagsBehindQuorum: false }): number {
    const quorumUs = lagsBehindQuorum ? 0 : (this.#slowChange?.tookUs ?? 0);
    return SYNCS * Math.max(this.syncUs(nowUs, SLOWNESS_US_MAX), quorumUs);
  }

  /**
   * How long a sync of this replica's disk takes. It includes one in progress, so that the first slow one counts too.
   */
  syncUs(nowUs: number, mostUs = SYNC_US_MAX): number {
    const [oldestUs = nowUs] = this.#openSyncs.values();
    const [last, slowest] = [this.#lastSync, this.#slowestSync];
    const slowestUs = nowUs < slowest.keptUntilUs ? slowest.tookUs : 0;
    const lastUs = nowUs < last.endedUs + KEPT_TIMES * Math.min(mostUs, last.tookUs) ? last.tookUs : 0;
    return Math.min(mostUs, Math.max(slowestUs, lastUs, nowUs - oldestUs));
  }

  /**
   * The period in which a batch may still be in transit, here or to other replicas: its time at the minimum rate,
   * extended while pieces keep arriving.
   */
  transfer({ bytes, firstPieceUs: fromUs, lastPieceUs, isComplete, isOwn }: Arrival, nowUs: number): Period {
    const { link } = this.#settings;
    // A batch that fits into one packet takes no longer than a vote.
    if (bytes <= SMALL_BYTES) return { fromUs, untilUs: fromUs };
    const leastUs = link.transferUs(bytes);
    const seenUs = (isComplete ? SLOWEST_MEMBER_TIMES : 1) * (lastPieceUs - fromUs);
    // Congestion can slow a correct leader below the minimum rate. The caps limit what a faulty one gains by sending
    // slowly. A leader does not see its batch arrive, so it leaves the verdict on the transfer to its followers.
    const movingUs = isOwn ? nowUs - fromUs : Math.min(seenUs, CONGESTED_TIMES * leastUs);
    return { fromUs, untilUs: fromUs + Math.min(Math.max(leastUs, movingUs), link.transferUsMax) };
  }

  /** `transfer` just after a leader change, when the synchronizer may first have to fetch a batch of `syncBytes`. */
  transferAfterChange(transfer: Period | null, syncBytes: number): Period {
    const fromUs = this.#regencySinceUs;
    const untilUs = fromUs + this.#settings.link.transferUs(syncBytes);
    if (transfer && transfer.fromUs > untilUs + this.timeoutUs) return transfer;
    return { fromUs, untilUs: Math.max(untilUs, transfer?.untilUs ?? 0) };
  }

  #isSilentFor(member: ReplicaId, nowUs: number, forUs: number): boolean {
    const { self, statusIntervalMs } = this.#settings;
    const heardUs = this.#heardUs.get(member) ?? Number.NEGATIVE_INFINITY;
    return member !== self && nowUs - heardUs >= Math.max(forUs, PAUSE_HEARTBEATS * statusIntervalMs * 1_000);
  }

  // ---- events

  /** A message of the member has arrived, or a piece of one. */
  heard(member: ReplicaId, nowUs: number): void {
    if (this.#isSilentFor(member, nowUs, this.#silentUs)) this.#returnedUs = nowUs;
    this.#heardUs.set(member, nowUs);
  }

  /** Comes before each check of the deadlines. `roundTripUs` is the median of those to the other members. */
  tick(nowUs: number, { roundTripUs, wantsChange }: { roundTripUs: number; wantsChange: boolean }): void {
    this.#roundTripUs = roundTripUs;
    const { tookUs = 0, keptUntilUs = 0 } = this.#slowChange ?? {};
    const stalledSinceUs = Math.max(this.#regencySinceUs, this.#decidedUs);
    // A slow change ends after 4 times its length without a decision, and after 16 times in any case.
    if (nowUs >= Math.min(keptUntilUs, stalledSinceUs + KEPT_TIMES * tookUs)) this.#slowChange = null;
    if (wantsChange) return;
    this.#contentUs = nowUs;
    this.#listeningSinceUs ??= nowUs;
  }

  /** `proposedUs` is when the batch's proposal arrived; null if it came from a peer's log. */
  decided(nowUs: number, proposedUs: number | null): void {
    this.#decidedUs = nowUs;
    this.#decidedInRegency = true;
    if (this.#doublings > 0) this.#doublings--;
    // A fast instance shows that a quorum's disks are fast again. Longer deadlines would now only protect a bad leader.
    if (proposedUs !== null && nowUs - proposedUs < this.#baseUs) this.#slowChange = null;
  }

  regencyInstalled(nowUs: number): void {
    // With a fixed T, a network with longer delays would replace every leader before its first decision.
    if (!this.#decidedInRegency && this.#doublings < DOUBLINGS_MAX) this.#doublings++;
    this.#decidedInRegency = false;
    // STOPs are journaled before they are sent, so the wait for a quorum of them measures the others' disks. Without
    // it, members with fast disks would replace every leader of a slow quorum. Waiting for an absent member does not
    // count.
    const tookUs = Math.min(SLOWNESS_US_MAX, nowUs - Math.max(this.#contentUs, this.#decidedUs, this.#returnedUs));
    if (tookUs > (this.#slowChange?.tookUs ?? this.#baseUs))
      this.#slowChange = { tookUs, keptUntilUs: nowUs + SLOWNESS_KEPT_TIMES * tookUs };
    this.#regencySinceUs = this.#contentUs = nowUs;
  }

  syncBegan(ticket: Ticket, nowUs: number): void {
    // The time is unknown before the first tick.
    this.#openSyncs.set(ticket, nowUs || Number.POSITIVE_INFINITY);
  }

  syncEnded(ticket: Ticket, nowUs: number): void {
    const sinceUs = this.#openSyncs.get(ticket) ?? nowUs;
    this.#openSyncs.delete(ticket);
    this.#lastSync = { tookUs: Math.min(SLOWNESS_US_MAX, Math.max(0, nowUs - sinceUs)), endedUs: nowUs };
    const tookUs = Math.min(SYNC_US_MAX, this.#lastSync.tookUs);
    const keptUntilUs = nowUs + KEPT_TIMES * tookUs;
    if (keptUntilUs >= this.#slowestSync.keptUntilUs) this.#slowestSync = { tookUs, keptUntilUs };
  }

  /** True if the caller must now probe the disk, and call `probeEnded` afterwards. */
  beginsProbe(nowUs: number): boolean {
    const idleUs = nowUs - Math.max(this.#lastSync.endedUs, this.#probeEndedUs);
    if (this.#probeSinceUs !== null || this.#openSyncs.size > 0 || idleUs < PROBE_IDLE_US) return false;
    if (this.syncUs(nowUs) > PROBED_US_MIN) this.#probeSinceUs = nowUs;
    return this.#probeSinceUs !== null;
  }

  /** Caps the remembered syncs by the probe's duration. */
  probeEnded(nowUs: number): void {
    const capUs = PROBE_TIMES * (nowUs - (this.#probeSinceUs ?? nowUs));
    // The stall that has ended was probably the cause of a slow leader change too.
    if (capUs < this.syncUs(nowUs, SLOWNESS_US_MAX)) this.#slowChange = null;
    this.#lastSync.tookUs = Math.min(this.#lastSync.tookUs, capUs);
    this.#slowestSync.tookUs = Math.min(this.#slowestSync.tookUs, capUs);
    [this.#probeEndedUs, this.#probeSinceUs] = [nowUs, null];
  }
}
