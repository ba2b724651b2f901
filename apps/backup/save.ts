/**
 * Saves a snapshot of a running cluster into one file (docs/internals/snapshot-format.md, "Saving"). A save succeeds
 * only after the whole file has passed the checks of `kv snapshot verify`, its chunks as they arrive. Until then, data
 * from fewer than W members can end only one plan.
 */
import { rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { StatusAnswer } from "../../admin/members/replica-status.ts";
import { SPLIT_TEXT } from "../../admin/members/split.ts";
import { systemClock } from "../../client/base/clock.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { SILENCE_US } from "../../server/recovery/answer-timeout.ts";
import { Patience } from "../../server/recovery/patience.ts";
import {
  confirmWritten,
  type SnapshotSummary,
  type VerifiedSnapshot,
  type VerifyProgress,
  verifySnapshot,
} from "../../server/snapshot/verify.ts";
import { CheckpointDownload } from "./checkpoint-download.ts";
import type { Download } from "./download-contract.ts";
import { Draft } from "./draft.ts";
import { PlanFailed } from "./failures.ts";
import { LogDownload } from "./log-download.ts";
import { offersSplit, type Plan, rootsAt } from "./plan.ts";
import { PlanSearch, type PlanSearchOptions } from "./plan-search.ts";
import { StatusWatch } from "./status-watch.ts";
import { WaitLimit } from "./wait-limit.ts";
import { Repeat, type SaveClock, waitFor } from "./waiting.ts";

/** Twice a replica's, because a request may first need a connection, and waits behind those of other clients. */
const FIRST_SILENCE_US = 2 * SILENCE_US;
const SHARED_SILENCE_US_MAX = 60_000_000;
const LAG_REPORTS = { firstMs: 60_000, pauseMsMax: Number.POSITIVE_INFINITY };
/** How often, and with what pause, a save asks for what the members should have in a moment. */
const RETRIES = { count: 10, pauseMs: 500 };

/**
 * Why a file that W members have signed must not replace an earlier backup.
 * - "unconfirmed": no quorum has confirmed that it has every acknowledged write.
 * - "disputed": a member has another state, and fewer than Q have this one.
 * - "split": the members' states are split.
 */
export type Doubt = "unconfirmed" | "disputed" | "split";

export interface Saved {
  readonly summary: SnapshotSummary;
  readonly doubt: Doubt | null;
}

export interface SaveOptions extends Omit<PlanSearchOptions, "clock" | "wait" | "status">, Pick<Download, "onPhase"> {
  readonly clusterFile: ClusterFile;
  /** The output file. A failed save may leave other files next to it, so the caller must delete the directory. */
  readonly path: string;
  /** How long to wait for usable offers, in total. By default that depends on the cluster (wait-limit.ts). */
  readonly waitMs?: number | undefined;
  readonly clock?: SaveClock;
  /** Reads the members' status reports, which show splits and full disks. It must not reject. */
  readonly askStatus?: () => Promise<readonly StatusAnswer[]>;
}

type Parts = SaveOptions & PlanSearchOptions;
type Verified = Pick<VerifiedSnapshot, "summary" | "endsView">;

/**
 * The caller must check `doubt`.
 * @throws QuorateError QUORUM_UNAVAILABLE, NOT_PERMITTED, LEVEL_UNKNOWN, MEMORY_FULL; DECODE_FAILED when the cluster
 * runs another service
 */
export async function saveSnapshot(options: SaveOptions): Promise<Saved> {
  const { clock = systemClock(), askStatus = async () => [], waitMs, path, fresh, onTrouble } = options;
  const parts = { ...options, clock, wait: new WaitLimit(waitMs), status: new StatusWatch(askStatus) };
  let save = new Save(parts);
  let saved = await save.run();
  // Only the members of the next view can confirm a state at the end of a view.
  while (fresh && saved.doubt === "unconfirmed") {
    const chain = await save.findNewerViews();
    if (!chain) break;
    // The first file stays until the second is verified, because the new view may be unable to prove any state.
    const again = `${path}.again`;
    save = new Save({ ...parts, chain, path: again });
    try {
      saved = await save.run();
    } catch (error) {
      if (!hasCode(error, "QUORUM_UNAVAILABLE")) throw error;
      onTrouble(`in view ${chain.newest.id}: ${error.message}`);
      break;
    }
    await rename(again, path);
  }
  return saved.doubt === null ? saved : { ...saved, summary: { ...saved.summary, standing: "unconfirmed" } };
}

class Save {
  readonly #options: Parts;
  readonly #draft: Draft;
  readonly #patience = new Patience(FIRST_SILENCE_US);
  /** The search in the newest known view. */
  #search: PlanSearch;
  /** How many donors have sent a state that may be true, but that this process cannot verify; by error code. */
  readonly #unsupported = new Map<string, number>();

  #endsView = false;

  constructor(options: Parts) {
    this.#options = options;
    this.#draft = new Draft(options.path, options.clusterFile);
    this.#search = new PlanSearch(options);
  }

  /** Reports a split if the save fails, as it does if no W members agree. */
  async run(): Promise<Saved> {
    const { status, onTrouble } = this.#options;
    const reported = status.renew();
    const isSplit = async (): Promise<boolean> => {
      await reported;
      const view = this.#search.chain.newest;
      return status.showsSplit(view) || offersSplit(view, this.#search.poll.offers);
    };
    const { summary, endsView } = await this.#save().catch(async (error: unknown) => {
      if (await isSplit()) onTrouble(SPLIT_TEXT);
      throw error;
    });
    this.#endsView = endsView;
    const isDisputed = await this.#isDisputed(summary);
    if (await isSplit()) return { summary, doubt: "split" };
    if (isDisputed) return { summary, doubt: "disputed" };
    return { summary, doubt: endsView || !this.#search.isComplete(summary.instance) ? "unconfirmed" : null };
  }

  /** Null if the members know none. If the file ends its view, they may still be collecting the link. */
  async findNewerViews(): Promise<ViewChain | null> {
    const { follow, clock } = this.#options;
    for (let left = this.#endsView ? RETRIES.count : 0; ; left--) {
      const chain = await follow();
      if (chain.newest.id > this.#search.chain.newest.id) return chain;
      if (left === 0) return null;
      await waitFor(clock, RETRIES.pauseMs);
    }
  }

  /** While a member is down, a split can look like a single liar. */
  async #isDisputed({ instance, root }: SnapshotSummary): Promise<boolean> {
    const { quorum } = this.#search.chain.newest;
    for (let left = RETRIES.count; ; left--) {
      // The plan needed only W members. The others have had time to answer, and to compute their roots.
      await this.#search.ask(0);
      const { offers } = this.#search.poll;
      const roots = rootsAt(offers, instance);
      const equal = roots.filter((each) => each === root).length;
      if (equal === roots.length || equal >= quorum) return false;
      if (left === 0 || equal + offers.length - roots.length < quorum) return true;
      await waitFor(this.#options.clock, RETRIES.pauseMs);
    }
  }

  async #save(): Promise<Verified> {
    let tooLarge: QuorateError | null = null;
    for (;;) {
      const plan = await this.#findPlan().catch((error: unknown) => {
        if (!tooLarge || !hasCode(error, "QUORUM_UNAVAILABLE")) throw error;
        const message = `${tooLarge.message}; no other donor has a state that fits: ${error.message}`;
        throw new QuorateError("MEMORY_FULL", message, tooLarge.detail, error);
      });
      try {
        return await this.#verify(plan, await this.#download(plan));
      } catch (error) {
        await this.#draft.abandon();
        if (hasCode(error, "MEMORY_FULL")) {
          // W members have signed a state without a log, so no other donor has a smaller one.
          if (plan.end === plan.header.instance) throw error;
          tooLarge = error;
        }
        if (error instanceof PlanFailed) this.#chargeDownload(plan.donor, error);
        else this.#chargeVerification(plan.donor, error);
        this.#options.onTrouble(`with replica ${plan.donor} as the donor: ${(error as Error).message}`);
      }
    }
  }

  async #findPlan(): Promise<Plan> {
    this.#options.onPhase({ phase: "asking", share: null, bytes: 0, donor: null });
    for (;;) {
      const found = await this.#search.next(this.#draft.heldRoot);
      if ("plan" in found) return found.plan;
      // Offers, signatures and quorums belong to one view, and so do the failures that were counted against them.
      this.#search = new PlanSearch({ ...this.#options, chain: found.chain });
      this.#unsupported.clear();
    }
  }

  /** Returns the SHA-256 of what was written. */
  async #download(plan: Plan): Promise<Uint8Array> {
    const { chain, poll, failures } = this.#search;
    const draft = this.#draft;
    const sources = { chain, poll, failures, patience: this.#patience };
    const download: Download = { ...this.#options, ...sources, plan, draft, onPhase: this.#reportLag() };
    const checkpoint = new CheckpointDownload(download);
    await checkpoint.run();
    await new LogDownload(download, checkpoint.investedUs).run();
    await draft.writer.addRoots(plan.roots);
    return await draft.writer.finish();
  }

  /** Only a terminal shows the phases, so a long download also says how far it is, at growing intervals. */
  #reportLag(): Download["onPhase"] {
    const { clock, onPhase, onTrouble } = this.#options;
    const sinceMs = clock.monotonicMs();
    const reports = new Repeat(LAG_REPORTS);
    return (phase) => {
      onPhase(phase);
      const tookMs = clock.monotonicMs() - sinceMs;
      if (!reports.isDue(tookMs)) return;
      const done = `${Math.floor(100 * (phase.share ?? 0))}% of the ${phase.phase}`;
      onTrouble(`still downloading from replica ${phase.donor}: ${done} after ${Math.round(tookMs / 1_000)} s`);
    };
  }

  async #verify({ donor, header, end }: Plan, sha256: Uint8Array): Promise<Verified> {
    const { crypto, path, clusterFile, onPhase } = this.#options;
    onPhase({ phase: "verifying", share: null, bytes: header.bytes, donor });
    const onProgress = ({ step, share }: VerifyProgress): void =>
      onPhase({ phase: "verifying", step, share, bytes: header.bytes, donor });
    const options = { file: path, crypto, clusterFile, scratchParent: dirname(path), onProgress };
    if (end === header.instance) {
      const { summary, endsView } = await confirmWritten(options, sha256);
      return { summary, endsView };
    }
    const { summary, endsView, state } = await verifySnapshot(options);
    await state.close();
    return { summary, endsView };
  }

  #chargeDownload(donor: ReplicaId, { kind, members }: PlanFailed): void {
    const patience = this.#patience;
    if (kind === "slow") patience.wasSlow();
    if (kind === "silent" && patience.silenceUs(donor, 0) < SHARED_SILENCE_US_MAX) {
      // The cause may be on this side, such as a proxy that buffers. So it uses up none of the timeout yet.
      for (const { id } of this.#search.chain.newest.members) patience.dropped(id);
      this.#search.failures.demote(donor);
      return;
    }
    patience.dropped(donor);
    // The donor has a part in a missing log, too: it chose the instance, and may have waited until that log was gone.
    for (const member of new Set([donor, ...members])) {
      if (kind === "lied") this.#search.failures.exclude(member);
      else this.#search.failures.backOff(member);
    }
  }

  /** @throws `error` if no member has caused it, or if W donors have, of which one is correct */
  #chargeVerification(donor: ReplicaId, error: unknown): void {
    if (!(error instanceof QuorateError) || !["SNAPSHOT_INVALID", "LEVEL_UNKNOWN", "MEMORY_FULL"].includes(error.code))
      throw error;
    const differing = (error.detail.differing ?? []) as readonly ReplicaId[];
    for (const confirmer of differing) this.#search.failures.addDispute({ donor, confirmer });
    if (differing.length === 0) this.#search.failures.exclude(donor);
    const cause = error.detail.foreign === true ? anotherService() : error;
    if (cause.code === "SNAPSHOT_INVALID") return;
    const donors = (this.#unsupported.get(cause.code) ?? 0) + 1;
    this.#unsupported.set(cause.code, donors);
    if (donors >= this.#search.chain.newest.weakQuorum) throw cause;
  }
}

function anotherService(): QuorateError {
  const why = "this cluster runs a service other than the key-value store";
  return new QuorateError("DECODE_FAILED", `${why}; kv snapshot works only with that store`);
}
