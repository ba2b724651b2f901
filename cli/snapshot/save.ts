/**
 * Saves a snapshot of a running cluster into one file (docs/internals/snapshot-format.md, "Saving"). A save succeeds
 * only after the whole file has passed the checks of `kv snapshot verify`. Until then, data from fewer than W members
 * can end only one plan.
 */
import { dirname } from "node:path";
import { systemClock } from "../../client/base/clock.ts";
import { utf8 } from "../../protocol/base/bytes.ts";
import { encode } from "../../protocol/base/codec.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { type ClusterFile, clusterFileText } from "../../protocol/membership/cluster.ts";
import { encodeLink } from "../../protocol/membership/view-chain.ts";
import { imageHeaderSchema } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { Heap } from "../../server/replica/heap.ts";
import { SnapshotWriter } from "../../server/snapshot/file.ts";
import { type SnapshotSummary, type VerifyProgress, verifySnapshot } from "../../server/snapshot/verify.ts";
import { SPLIT_TEXT } from "../cluster/split.ts";
import { CheckpointDownload } from "./checkpoint-download.ts";
import type { Download } from "./download-contract.ts";
import { Failures, PlanFailed } from "./failures.ts";
import { downloadLog } from "./log-download.ts";
import { OfferPoll } from "./offer-poll.ts";
import { offersSplit, type Plan, rootsAt } from "./plan.ts";
import { PlanSearch, type PlanSearchOptions } from "./plan-search.ts";
import type { SaveClock } from "./waiting.ts";

const FIRST_PERIOD_MS = 5_000;
const LAG_REPORT_MS = 60_000;
const INCOMPLETE =
  "warning: no quorum of replicas has confirmed that this snapshot is up to date, so acknowledged writes may be missing from it";
const SPLIT = `warning: keep your earlier backups, because this one may have a wrong state: ${SPLIT_TEXT}`;
const DISPUTED =
  "warning: keep your earlier backups, because a replica has a different state, and no quorum has confirmed this one; check kv status";

export interface SaveOptions extends Omit<PlanSearchOptions, "clock">, Pick<Download, "onPhase" | "onTrouble"> {
  readonly clusterFile: ClusterFile;
  /** The output file. A failed save may leave other files next to it, so the caller must delete the directory. */
  readonly path: string;
  readonly clock?: SaveClock;
  /** Whether the members' status reports show a split. */
  readonly reportsSplit?: () => Promise<boolean>;
}

/**
 * @throws QuorateError QUORUM_UNAVAILABLE, NOT_PERMITTED, LEVEL_UNKNOWN, MEMORY_FULL; DECODE_FAILED when the cluster
 * runs another service
 */
export function saveSnapshot(options: SaveOptions): Promise<SnapshotSummary> {
  return new Save({ clock: systemClock(), reportsSplit: async () => false, ...options }).run();
}

class Save {
  readonly #options: Required<SaveOptions>;
  readonly #failures: Failures;
  readonly #poll: OfferPoll;
  readonly #search: PlanSearch;
  /** How many donors have sent a state that may be true, but that this process cannot verify; by error code. */
  readonly #unsupported = new Map<string, number>();
  /** Doubles with each slow donor, so that a save finishes on any link. */
  #periodMs = FIRST_PERIOD_MS;

  constructor(options: Required<SaveOptions>) {
    this.#options = options;
    this.#failures = new Failures(options.chain.newest);
    this.#poll = new OfferPoll(options);
    this.#search = new PlanSearch(options, this.#failures, this.#poll);
  }

  /** Warns of a split also if the save fails, as it does if no W members agree. */
  async run(): Promise<SnapshotSummary> {
    const { reportsSplit, onTrouble } = this.#options;
    const warned = reportsSplit().then((isSplit) => {
      if (isSplit) onTrouble(SPLIT);
      return isSplit;
    });
    let summary: SnapshotSummary | null = null;
    try {
      summary = await this.#save();
      // The plan needed only the first W roots. The other members have had time to compute theirs since.
      await this.#poll.ask(0);
      return summary;
    } finally {
      const warning = (await warned) ? null : this.#doubtByRoots(summary);
      if (warning) onTrouble(warning);
    }
  }

  #doubtByRoots(saved: SnapshotSummary | null): string | null {
    const view = this.#options.chain.newest;
    const { offers } = this.#poll;
    if (offersSplit(view, offers)) return SPLIT;
    if (!saved) return null;
    // While a member is down, a split can look like a single liar.
    const roots = rootsAt(offers, saved.instance);
    const equal = roots.filter((root) => root === saved.root).length;
    return equal < roots.length && equal < view.quorum ? DISPUTED : null;
  }

  async #save(): Promise<SnapshotSummary> {
    const { fresh, onPhase, onTrouble } = this.#options;
    for (;;) {
      onPhase({ phase: "asking", share: null, bytes: 0, donor: null });
      const plan = await this.#search.next();
      try {
        await this.#download(plan);
        const summary = await this.#verify(plan);
        if (fresh && !this.#search.isComplete(summary.instance)) onTrouble(INCOMPLETE);
        return summary;
      } catch (error) {
        if (error instanceof PlanFailed) this.#chargeDownload(plan.donor, error);
        else this.#chargeVerification(plan.donor, error);
        onTrouble(`with replica ${plan.donor} as the donor: ${(error as Error).message}`);
      }
    }
  }

  async #download(plan: Plan): Promise<void> {
    const { path, clusterFile, chain, clock } = this.#options;
    const writer = await SnapshotWriter.create(path);
    const sources = { poll: this.#poll, failures: this.#failures, periodMs: this.#periodMs };
    const download: Download = { ...this.#options, ...sources, plan, writer, onPhase: this.#reportLag() };
    try {
      await writer.add("cluster", utf8(clusterFileText(clusterFile)));
      for (const link of chain.linksFrom(0)) await writer.add("link", encodeLink(link));
      await writer.add("header", encode(imageHeaderSchema, plan.header));
      const sinceMs = clock.monotonicMs();
      await new CheckpointDownload(download).run();
      await downloadLog(download, clock.monotonicMs() - sinceMs);
      await writer.addRoots(plan.roots);
      await writer.finish();
    } catch (error) {
      await writer.abort();
      throw error;
    }
  }

  /** Only a terminal shows the phases, so a long download also says how far it is, at growing intervals. */
  #reportLag(): Download["onPhase"] {
    const { clock, onPhase, onTrouble } = this.#options;
    const sinceMs = clock.monotonicMs();
    let dueMs = LAG_REPORT_MS;
    return (phase) => {
      onPhase(phase);
      const tookMs = clock.monotonicMs() - sinceMs;
      if (tookMs < dueMs) return;
      dueMs = 2 * tookMs;
      const done = `${Math.floor(100 * (phase.share ?? 0))}% of the ${phase.phase}`;
      onTrouble(`still downloading from replica ${phase.donor}: ${done} after ${Math.round(tookMs / 1_000)} s`);
    };
  }

  async #verify({ donor, header, end }: Plan): Promise<SnapshotSummary> {
    const { crypto, path, clusterFile, onPhase } = this.#options;
    onPhase({ phase: "verifying", share: null, bytes: header.bytes, donor });
    // With a log, the entries are loaded before anybody has confirmed them, and false ones could exhaust the heap.
    const heap = end > header.instance ? new Heap() : null;
    const options = { file: path, crypto, clusterFile, scratchParent: dirname(path), fits: heap?.require };
    const onProgress = ({ step, share }: VerifyProgress): void =>
      onPhase({ phase: "verifying", step, share, bytes: header.bytes, donor });
    const { summary, state } = await verifySnapshot({ ...options, onProgress })
      .catch(explainMemory)
      .finally(() => heap?.close());
    await state.close();
    return summary;
  }

  #chargeDownload(donor: ReplicaId, { kind, members }: PlanFailed): void {
    if (kind === "slow") this.#periodMs *= 2;
    // The donor has a part in a missing log, too: it chose the instance, and may have waited until that log was gone.
    for (const member of new Set([donor, ...members])) {
      if (kind === "lied") this.#failures.exclude(member);
      else this.#failures.backOff(member);
    }
  }

  /** @throws `error` if no member has caused it, or if W donors have, of which one is correct */
  #chargeVerification(donor: ReplicaId, error: unknown): void {
    if (!(error instanceof QuorateError) || !["SNAPSHOT_INVALID", "LEVEL_UNKNOWN", "MEMORY_FULL"].includes(error.code))
      throw error;
    const differing = (error.detail.differing ?? []) as readonly ReplicaId[];
    for (const witness of differing) this.#failures.addDispute({ donor, witness });
    if (differing.length === 0) this.#failures.exclude(donor);
    const cause = error.detail.foreign === true ? anotherService() : error;
    if (cause.code === "SNAPSHOT_INVALID") return;
    const donors = (this.#unsupported.get(cause.code) ?? 0) + 1;
    this.#unsupported.set(cause.code, donors);
    if (donors >= this.#options.chain.newest.weakQuorum) throw cause;
  }
}

/** Replaces the advice for a replica with that for `kv`. */
function explainMemory(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== "MEMORY_FULL") throw error;
  const todo = "give it a larger one with NODE_OPTIONS=--max-old-space-size=MIB";
  throw new QuorateError("MEMORY_FULL", `the state does not fit in the heap of this command; ${todo}`, error.detail);
}

function anotherService(): QuorateError {
  const why = "this cluster runs a service other than the key-value store";
  return new QuorateError("DECODE_FAILED", `${why}; kv snapshot works only with that store`);
}
