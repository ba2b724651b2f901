/**
 * Runs one replica until its process exits, even if its disk is lost or damaged (protocol section 6). The host opens
 * the directory and runs *stages* on it: a replica, or a transfer if the log cannot complete the state. After a failure
 * that it can repair, it restarts as it would after a crash. Only a new view continues with the state in memory.
 *
 * With an empty directory (a lost disk, or a new replica) these stages follow each other:
 * 1. A replica (`#firstStage`), because the log of the others may be enough.
 * 2. Its `CatchUp` finds that no log reaches back far enough, or that the empty state is too far behind. The stage
 *    ends, and a transfer begins (`#after`).
 * 3. The transfer installs a checkpoint, which closes the directory. It is opened again, and a replica runs (`#run`).
 *
 * Invariants:
 * 1. At most one stage runs, and only it uses the open directory.
 * 2. A damaged store is set aside before a new one is created.
 * 3. A problem that the host cannot repair is fatal: a failed sync, a broken invariant, repeated damage.
 */

import type { DiskShortage } from "../../platform/disk-space.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { assertNever, QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf, type PublicKeys } from "../../protocol/crypto/identity.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Alarm, TransferProgress } from "../../protocol/status.ts";
import type { DiskUse, Repair, Storage } from "../../storage/base/contract.ts";
import { DiskWatch, SPACE_INTERVAL_US } from "../health/disk-watch.ts";
import type { HostView, Stage } from "../health/host-view.ts";
import { LastingAlarms, otherHistoryText } from "../health/lasting-alarms.ts";
import { byLog } from "../health/recovery-report.ts";
import { stateOf } from "../health/replica-state.ts";
import { Invitations } from "../membership/invitations.ts";
import { formerMembers } from "../membership/retirement.ts";
import { Views } from "../membership/views.ts";
import { Patience } from "../recovery/patience.ts";
import type { Driver } from "../replica/driver.ts";
import { isUnsettled, settle, unsettledFailure } from "../replica/settled.ts";
import type { Executor } from "../service/executor.ts";
import { journalTail, type LogTail } from "../transfer/log-tail.ts";
import type { HostParts, Kept, Peers, StageEnding } from "./host-contract.ts";
import { Interruption } from "./interruption.ts";
import { fetchLinks } from "./link-search.ts";
import { closeFailed, Repairs } from "./repairs.ts";
import { replicaStage } from "./replica-stage.ts";
import { Rollback } from "./rollback.ts";
import { transferStage } from "./transfer-stage.ts";
import { forgottenIn } from "./unfinished-recovery.ts";

const UNFOUNDED =
  "the charter.json or data/snapshot that this cluster was created from is missing or damaged here; wait until the other members have executed something and can send the state, or copy the file from one of them and restart";
/** The pause between attempts to fetch a checkpoint that may not exist yet. */
const UNFOUNDED_PAUSE_US = 5_000_000;
const PATIENCE_KEPT_US = 600_000_000;

type Next =
  | { readonly type: "transfer" }
  /** `kept` is null if the state must be loaded from the directory. */
  | { readonly type: "replica"; readonly kept: Kept | null }
  | { readonly type: "close"; readonly why: Closing };

type Closing = Exclude<StageEnding, { readonly type: "view" | "transfer" }>;

export class Host implements HostView {
  readonly #parts: HostParts;
  #stage: Stage = { type: "opening" };
  readonly #lasting: LastingAlarms;
  readonly #repairs: Repairs;
  readonly #rollback: Rollback;
  /**
   * The number of state transfers that found no checkpoint. After the first, even an empty replica catches up from the
   * log.
   */
  #transfersWithoutCheckpoint = 0;
  #patience = new Patience();
  #returnedToLogUs = Number.NEGATIVE_INFINITY;
  /** True if the cluster's initial state is not available locally and must be fetched from other replicas. */
  #unfounded = false;
  /** The log after a state that was just installed, until the directory is open again. */
  #tail: LogTail | null = null;
  readonly #disk: DiskWatch;
  #diskUse: DiskUse = { journalBytes: 0, stateBytes: 0, asideBytes: 0, stagingBytes: 0 };
  readonly views: Views;
  readonly #invitations: Invitations;
  /** Invited replicas to which links may be open. */
  readonly #guests = new Set<ReplicaId>();
  /** Interrupts the current transfer, or the wait for free space. */
  readonly #interruption: Interruption;
  #loop: Promise<void> | null = null;
  /** Resolves the promise of `start` once a stage runs or the disk is found full. */
  #resolveStart: () => void = () => undefined;

  constructor(parts: HostParts) {
    this.#parts = parts;
    const { crypto, cluster, clock, observer } = parts;
    this.#interruption = new Interruption(clock);
    this.#disk = new DiskWatch(parts);
    this.#lasting = new LastingAlarms(() => clock.wallMs());
    this.#repairs = new Repairs(parts, this.#lasting);
    this.#rollback = new Rollback(parts.logger, this.#lasting);
    this.#invitations = new Invitations(crypto, cluster.id);
    this.views = new Views({
      crypto,
      genesis: cluster.view,
      nowUs: () => clock.nowUs(),
      misbehaved: (from) => observer.fault("message", from, "LINK_INVALID"),
    });
  }

  get stage(): Stage {
    return this.#stage;
  }

  get replica(): Driver | null {
    return this.#stage.type === "replica" ? this.#stage.replica : null;
  }

  /** The executed state, if the replica may answer reads from it now. */
  get readable(): Executor | null {
    return this.#stage.type === "replica" && this.#stage.replica.readiness.answersReads ? this.#stage.executor : null;
  }

  /** The progress of fetching a checkpoint or the missing log. */
  get recovery(): TransferProgress | null {
    if (this.#stage.type === "transfer") return this.#stage.transfer.progress;
    const { clock } = this.#parts;
    const progress = this.replica?.core.catchUpProgress;
    return progress ? byLog(progress, { nowUs: clock.nowUs(), wallMs: clock.wallMs() }) : null;
  }

  /** Set by the monitor. The getter also returns true on a full disk. */
  set diskLow(low: boolean) {
    this.#disk.low = low;
    if (this.replica) this.replica.space.diskLow = low;
  }

  get diskLow(): boolean {
    return this.#disk.low || this.#diskFull;
  }

  set diskLowOn(shortage: DiskShortage) {
    this.#disk.lowOn = shortage;
  }

  checkHeap(): void {
    const stage = this.#stage;
    if (stage.type === "replica") this.#parts.heap?.guard(stage.replica, stage.replica.heldBytes);
  }

  /** On a full disk, a running replica still answers reads, but one that is starting waits. */
  get #diskFull(): boolean {
    return this.#stage.type === "full" || this.replica?.space.diskFull === true;
  }

  /** The time by which statements and ballots expire. While no replica runs, only this machine's clock is known. */
  get clusterMs(): number {
    return this.replica?.core.time.nowMs ?? this.#parts.clock.wallMs();
  }

  /** Whether the client may copy the whole state. While no replica runs, none may. */
  mayReadAll(client: Digest): boolean {
    const stage = this.#stage;
    return stage.type === "replica" && stage.executor.screening.permitsAll(client, this.#parts.clock.wallMs());
  }

  /**
   * Whether the keys are those of an administrator, a replica or a client. Without a state, the cluster file decides.
   */
  knows(keys: PublicKeys): boolean {
    const { crypto, cluster, clock } = this.#parts;
    if (this.views.administers(keys.signKey) || this.views.isMember(keys.signKey)) return true;
    const client = clientIdOf(crypto, keys);
    const stage = this.#stage;
    if (stage.type === "replica") return stage.executor.screening.permits(client, clock.wallMs());
    return cluster.clients === "open" || cluster.clients.has(client);
  }

  get alarms(): readonly Alarm[] {
    const stage = this.#stage;
    const alarms: Alarm[] = stage.type === "replica" ? [...stage.replica.archive.alarms] : [];
    for (const alarm of [this.#disk.alarm(this.#diskFull), this.#parts.heap?.alarm]) if (alarm) alarms.push(alarm);
    const other = this.#lasting.differing(this.replica?.core.otherHistory ?? null);
    return [...alarms, ...other, ...this.#lasting.list];
  }

  checkRecovery(): void {
    if (stateOf(this.#stage) !== "voting" || !this.#lasting.completeRecovery()) return;
    this.#parts.logger.info({}, "the lost data is recovered; a restart clears the alarm");
  }

  get lastDiskUse(): DiskUse {
    return this.#diskUse;
  }

  /** Returns the last known values while no store is open. */
  async diskUse(): Promise<DiskUse> {
    const stage = this.#stage;
    if (stage.type === "replica" || stage.type === "transfer") this.#diskUse = await stage.storage.diskUse();
    return this.#diskUse;
  }

  /**
   * Halts a replica whose stores were deleted, so that they are repaired like damaged ones. Otherwise its writes would
   * be lost unnoticed until LevelDB needs a new file. A store that has lost only its log file is flushed instead: the
   * same cleanup job may run on all replicas, and setting all journals aside would destroy the cluster.
   */
  async checkStores(): Promise<void> {
    const stage = this.#stage;
    if (stage.type === "replica" || stage.type === "transfer") {
      for (const store of await stage.storage.rescueWrites()) this.#repairs.reportLostLog(store);
    }
    if (stage.type !== "replica") return;
    // An operator clears OTHER_HISTORY by deleting a file in `aside/`. A read error leaves the alarm set.
    if (this.#lasting.keepsOtherHistory) {
      await stage.storage.keptHistory().then(
        (kept) => {
          this.#lasting.keptHistory = kept;
        },
        () => undefined,
      );
    }
    const store = await stage.storage.lost();
    // If the stage has ended during the check, the host itself may have moved the files.
    if (store === null || this.#stage !== stage) return;
    const why = `the files of the ${store} store were moved or deleted while it was open`;
    stage.replica.halt(new QuorateError("STORAGE_DAMAGED", why, { store }));
  }

  /**
   * Runs in the background. Resolves when the first stage runs, or the disk is too full for one.
   * @throws QuorateError that an operator must act on: STORAGE_LOCKED, CLUSTER_MISMATCH, STORAGE_FORMAT,
   * STORAGE_UNFOUNDED, PORT_IN_USE, STORAGE_FAILED
   */
  async start(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      let started = false;
      this.#resolveStart = () => {
        started = true;
        resolve();
      };
      this.#loop = this.#run().then(resolve, (error: unknown) => {
        this.#stage = { type: "ended" };
        // Once `start` has resolved, a rejection would go unnoticed, so the error must end the process instead.
        if (!started) reject(error);
        else if (!this.#interruption.stopped) this.#parts.fatal(error);
      });
    });
  }

  async stop(drainMs: number): Promise<void> {
    this.#interruption.stop();
    if (this.#stage.type === "replica") await this.#stage.replica.stop(drainMs);
    await this.#loop;
  }

  // ---- one stage after the other

  async #run(): Promise<void> {
    const { cluster, self, openStorage } = this.#parts;
    while (!this.#interruption.stopped) {
      let storage: Storage | null = null;
      let why: Closing;
      try {
        storage = await openStorage({ cluster: cluster.id, replica: self, genesis: cluster.genesis });
        why = await this.#runStages(storage);
        // The fetched state was confirmed only by a trial of the next batch, which is now decided. The replica may have
        // loaded false entries, so that batch is executed apart from it, and the result is loaded anew (decision 021).
        if (why.type === "settle") await settle(this.#parts, storage, why.decided);
      } catch (error) {
        why = { type: "failed", error };
      }
      // Drop the ended stage, so that its state can be garbage collected.
      this.#stage = { type: "opening" };
      await this.#close(storage, why);
    }
    this.#stage = { type: "ended" };
  }

  async #runStages(storage: Storage): Promise<Closing> {
    let next = await this.#firstStage(storage);
    while (next.type !== "close") {
      const { journal } = storage;
      await this.#rollback.write(storage);
      await requireOtherMembers({ parts: this.#parts, views: this.views, journal, interruption: this.#interruption });
      const ending = await (next.type === "transfer" ? this.#transfer(storage) : this.#replicate(storage, next.kept));
      this.#stage = { type: "opening" };
      // The record of a rollback is on disk now, except after a failure or on a full disk.
      if (ending.type !== "failed" && ending.type !== "space") this.#rollback.written();
      next = this.#after(ending);
      if (this.#interruption.stopped && next.type !== "close") return { type: "stopped" };
    }
    return next.why;
  }

  /**
   * Chooses a transfer only if replaying the log is not enough: there is a gap after the state, or the cluster's
   * initial charter or snapshot is missing.
   */
  async #firstStage(storage: Storage): Promise<Next> {
    const { found, cluster, self } = this.#parts;
    const { journal, state } = storage;
    this.#repairs.opened(storage.repairs);
    this.#lasting.keptHistory = await storage.keptHistory();
    await this.views.load(storage);
    if (this.#tail) await journalTail(this.#parts.crypto, journal, this.#tail);
    this.#tail = null;
    const founded = await found?.(storage);
    // Installing the initial state has closed the directory, so it must be opened again.
    if (founded === "installed") return { type: "close", why: { type: "installed" } };
    this.#unfounded = founded === "gone";
    // A replica that joined later never had the initial charter or snapshot.
    const lacks = this.#unfounded && memberOf(cluster.view, self) !== undefined;
    if (lacks && !this.#lasting.unfounded) this.#parts.logger.warn({}, UNFOUNDED);
    this.#lasting.unfounded = lacks ? UNFOUNDED : null;
    const outOfReach = state.applied.instance < journal.base.instance;
    return this.#unfounded || outOfReach ? { type: "transfer" } : { type: "replica", kept: null };
  }

  #after(ending: StageEnding): Next {
    const { logger } = this.#parts;
    switch (ending.type) {
      case "view":
        logger.info({ view: this.views.chain.newest.id }, "view ended; switching to the next view");
        return { type: "replica", kept: ending.kept };
      case "transfer":
        logger.info(
          { reason: ending.reason },
          "a checkpoint is needed from the other replicas; starting state transfer",
        );
        return { type: "transfer" };
      case "stopped":
        // The transfer found a newer view; retry with its members. `#runStages` checks whether the host was stopped.
        return { type: "transfer" };
      default:
        return { type: "close", why: ending };
    }
  }

  /** Closes the directory, and repairs what ended the stage. @throws any error that cannot be repaired here */
  async #close(storage: Storage | null, why: Closing): Promise<void> {
    switch (why.type) {
      case "retired":
        this.#interruption.stop();
        this.#parts.retired();
        await storage?.flush();
        return storage?.close();
      case "stopped":
        // A cleanup or a copy that drops the log files of a stopped replica then loses nothing.
        await storage?.flush();
        return storage?.close();
      case "settle":
        return storage?.close();
      case "installed":
        this.#tail = why.tail ?? null;
        // `install` has already closed the directory.
        this.#parts.garbage?.collect();
        return;
      case "needless":
        this.#transfersWithoutCheckpoint++;
        this.#returnedToLogUs = this.#parts.clock.nowUs();
        await closeFailed(storage);
        // The others have no checkpoint yet. Asking without a pause would flood their logs.
        if (this.#unfounded) await this.#interruption.pause(UNFOUNDED_PAUSE_US);
        return;
      case "space":
        // A full disk has space again. A failed write is never retried, so the replica restarts as after a crash.
        return closeFailed(storage);
      case "repair":
        return this.#repairs.differs(storage, why);
      case "otherHistory":
        // A difference at instance 0 comes from the cluster file. Setting the stores aside would only repeat for ever.
        if (why.found.instance > 0) return this.#repairs.setHistoryAside(storage, otherHistoryText(why.found));
        return this.#closeAfter(new QuorateError("CLUSTER_MISMATCH", otherHistoryText(why.found)), storage);
      case "failed":
        // Failures of the disk or a port have a code. Any other may come from entries that are not confirmed yet.
        if (storage && isUnsettled(storage.state) && !(why.error instanceof QuorateError))
          return this.#closeAfter(unsettledFailure(why.error), storage);
        return this.#closeAfter(why.error, storage);
      default:
        return assertNever(why);
    }
  }

  /** Sets a damaged store aside, or waits until a full disk has space. @throws every other error */
  async #closeAfter(error: unknown, storage: Storage | null): Promise<void> {
    const { code = null, detail, message = "" } = error instanceof QuorateError ? error : {};
    const store = detail?.store;
    // Opening may have set stores aside before it failed.
    this.#repairs.openFailed((detail?.repairs as readonly Repair[] | undefined) ?? []);
    if (code === "STORAGE_DAMAGED" && (store === "journal" || store === "state")) {
      await this.#repairs.setAside(storage, store, message);
    } else if (code === "STORAGE_DAMAGED" && store === "staging" && storage) {
      // The staged state holds only fetched data, so it can be discarded and fetched again.
      await this.#repairs.unstage(storage, error);
    } else if (code === "STORAGE_FULL") {
      // The usage cannot be measured once the stores are closed, but the status must still report it.
      if (storage) this.#diskUse = await storage.diskUse().catch(() => this.#diskUse);
      await closeFailed(storage);
      await this.#waitForSpace(error);
    } else {
      await closeFailed(storage);
      throw error;
    }
  }

  /** A transfer keeps the limits of one that has just returned to the log. After longer, the log has done its job. */
  #patienceNow(): Patience {
    if (this.#parts.clock.nowUs() - this.#returnedToLogUs > PATIENCE_KEPT_US) this.#patience = new Patience();
    return this.#patience;
  }

  async #waitForSpace(error: unknown): Promise<void> {
    const { logger } = this.#parts;
    this.#stage = { type: "full" };
    this.#disk.filled(error, "waits");
    this.#resolveStart();
    // Under a quota the system may report free space although writes fail, so every attempt is preceded by a pause.
    do await this.#interruption.pause(SPACE_INTERVAL_US);
    while (!this.#interruption.stopped && !(await this.#disk.hasSpace()));
    if (!this.#interruption.stopped) logger.info({}, "disk space is available again");
  }

  // ---- the stages

  #transfer(storage: Storage): Promise<StageEnding> {
    return this.#interruption.during((interrupted) =>
      transferStage({
        parts: this.#parts,
        views: this.views,
        storage,
        peers: this.#peersOf(this.views.chain.newest),
        transfersWithoutCheckpoint: this.#transfersWithoutCheckpoint,
        patience: this.#patienceNow(),
        interrupted,
        running: (transfer, links) => this.#runs({ type: "transfer", transfer, storage, links }),
        viewsGrew: () => this.#interruption.now(),
      }),
    );
  }

  #replicate(storage: Storage, kept: Kept | null): Promise<StageEnding> {
    return replicaStage({
      parts: this.#parts,
      views: this.views,
      storage,
      kept,
      rollback: this.#rollback,
      disk: this.#disk,
      keepsOtherHistory: () => this.#lasting.keepsOtherHistory,
      transfersWithoutCheckpoint: this.#transfersWithoutCheckpoint,
      peersOf: (view) => this.#peersOf(view),
      interruption: this.#interruption,
      asking: () => {
        this.#lasting.awaitsViews = true;
        this.#resolveStart();
      },
      running: (stage) => this.#runs(stage),
    });
  }

  #runs(stage: Stage): void {
    this.#stage = stage;
    this.#lasting.awaitsViews = false;
    this.#resolveStart();
  }

  /** The members, former members that may not know this view yet, and invited replicas. */
  #peersOf(view: View): Peers {
    const { chain } = this.views;
    const former = formerMembers(chain, view);
    const invited = this.#invitations.at(this.clusterMs, chain.newest).filter(({ id }) => !memberOf(view, id));
    return { view, others: [...former, ...invited] };
  }

  invite(bytes: Uint8Array): boolean {
    const member = this.#invitations.take(bytes, this.views.chain.newest, this.clusterMs);
    const stage = this.#stage;
    if (member && (stage.type === "replica" || stage.type === "transfer")) stage.links.admit(member);
    if (member) this.#guests.add(member.id);
    return member !== null;
  }

  checkInvitations(): void {
    const stage = this.#stage;
    if (stage.type !== "replica" && stage.type !== "transfer") return;
    const { newest } = this.views.chain;
    const invited = this.#invitations.at(this.clusterMs, newest);
    for (const guest of this.#guests) {
      if (invited.some(({ id }) => id === guest)) continue;
      this.#guests.delete(guest);
      // Disconnect only if the id is still unassigned. An assigned id is now a member, or is disconnected in the next
      // view.
      if (guest >= newest.idsBelow) stage.links.dismiss(guest);
    }
  }
}

/** How long to wait for members of a later view: several times their maximum reconnect delay. */
const LATER_VIEW_US = 10_000_000;

const ALONE =
  "the only replica has lost its journal, and no other replica has its data; restore the data directory or, if the cluster now has more members, start them first; otherwise rescue what is left with kv snapshot salvage";

/**
 * The only member of a view cannot recover from a lost journal, because no peer remembers its votes (protocol section
 * 4, "Lost journal"). It first waits for members of a later view, in case the cluster has grown and the view links were
 * lost too.
 * @throws QuorateError STORAGE_UNFOUNDED if this replica has lost its journal and is the only member of the newest view
 */
export async function requireOtherMembers(options: {
  readonly parts: HostParts;
  readonly views: Views;
  readonly journal: Storage["journal"];
  readonly interruption: Interruption;
}): Promise<void> {
  const { parts, views, journal, interruption } = options;
  const { self, openLinks, clock, logger } = parts;
  for (let view = views.chain.newest; view.n === 1 && memberOf(view, self); view = views.chain.newest) {
    if (!(await forgottenIn(view, { journal, chain: views.chain, self }))) return;
    logger.warn({ view: view.id }, "the only member has lost its journal; waiting for members of a later view");
    const cancel = clock.at(clock.nowUs() + LATER_VIEW_US, () => interruption.now());
    const asked = { openLinks, clock, views, view, upTo: view.id + 1 };
    const later = await interruption.during((interrupted) => fetchLinks({ ...asked, interrupted })).finally(cancel);
    if (interruption.stopped) return;
    if (!later) throw new QuorateError("STORAGE_UNFOUNDED", ALONE, { replica: self });
  }
}
