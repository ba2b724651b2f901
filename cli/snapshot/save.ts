/**
 * Saves a snapshot of a running cluster into one file (docs/internals/snapshot-format.md), in bounded memory. A save
 * succeeds only after the whole file has passed the checks of `kv snapshot verify`.
 */
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { DENIED } from "../../client/admin/admin-port.ts";
import { hex, utf8 } from "../../protocol/base/bytes.ts";
import { encode } from "../../protocol/base/codec.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ClusterFile, clusterFileText } from "../../protocol/membership/cluster.ts";
import { encodeLink, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { type ChunkSummary, decodeManifest } from "../../protocol/ordering/image.ts";
import { encodeMessage, imageHeaderSchema, type MessageOf } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type View } from "../../protocol/ordering/view.ts";
import { SnapshotWriter } from "../../server/snapshot/file.ts";
import { provenBatches, provenPrefix } from "../../server/snapshot/history-proof.ts";
import { type SnapshotSummary, verifySnapshot } from "../../server/snapshot/verify.ts";
import type { AdminClient } from "./admin-client.ts";
import { type CheckedOffer, checkedOffer, credibleDecided, holdsLog, type Plan, plansOf } from "./plan.ts";

const ASK_AGAIN_MS = 500;

export interface SavePhase {
  readonly phase: "asking" | "chunks" | "log" | "verifying";
  /** From 0 to 1; null while unknown. */
  readonly share: number | null;
  readonly bytes: number;
  readonly donor: number | null;
}

export interface SaveOptions {
  readonly crypto: Crypto;
  readonly clusterFile: ClusterFile;
  readonly chain: ViewChain;
  readonly client: AdminClient;
  /** The output file. A failed save may leave other files next to it, so the caller must delete the directory. */
  readonly path: string;
  /** Include everything decided before the command began, instead of taking the first provable checkpoint. */
  readonly fresh: boolean;
  /** How long to wait for enough offers. */
  readonly waitMs: number;
  /** Orders a request that changes no key. Replicas take no checkpoint before their first batch. */
  readonly orderBatch: () => Promise<unknown>;
  readonly onPhase: (phase: SavePhase) => void;
  /** Called when a replica sends no data or wrong data. */
  readonly onTrouble: (line: string) => void;
}

/** The next plan is tried after this error. */
class PlanFailed extends Error {}

interface Problem {
  readonly text: string;
  readonly status: number | undefined;
}

/** @throws QuorateError QUORUM_UNAVAILABLE, NOT_PERMITTED, SNAPSHOT_INVALID; DECODE_FAILED when the cluster runs another service */
export async function saveSnapshot(options: SaveOptions): Promise<SnapshotSummary> {
  const { crypto, path, clusterFile, onTrouble } = options;
  const tried = new Set<string>();
  /** Members that sent a state that is not a key-value store. A weak quorum of them includes a correct one. */
  const foreign = new Set<number>();
  for (;;) {
    const { plan, offers } = await choosePlan(options, tried);
    tried.add(nameOf(plan));
    try {
      await new Download(options, plan, offers).into(path);
      options.onPhase({ phase: "verifying", share: null, bytes: plan.header.bytes, donor: plan.donor });
      const { summary, state } = await verifySnapshot({
        file: path,
        crypto,
        clusterFile,
        scratchParent: dirname(path),
      });
      await state.close();
      return summary;
    } catch (error) {
      const invalid = error instanceof QuorateError && error.code === "SNAPSHOT_INVALID";
      if (!invalid && !(error instanceof PlanFailed)) throw error;
      onTrouble(`with replica ${plan.donor} as the donor: ${(error as Error).message}`);
      if (invalid && error.detail.foreign === true) foreign.add(plan.donor);
      if (foreign.size >= options.chain.newest.weakQuorum) throw anotherService();
    }
  }
}

function anotherService(): QuorateError {
  const why = "this cluster runs a service other than the key-value store";
  return new QuorateError("DECODE_FAILED", `${why}; kv snapshot works only with that store`);
}

function nameOf({ donor, root, end, roots }: Plan): string {
  return [donor, hex(root), end, roots.length].join(":");
}

/** Polls for offers until they allow an untried plan. For `fresh`, the replicas are asked to compute new roots. */
async function choosePlan(
  options: SaveOptions,
  tried: ReadonlySet<string>,
): Promise<{ plan: Plan; offers: CheckedOffer[] }> {
  const { crypto, chain, waitMs } = options;
  const view = chain.newest;
  const untilMs = performance.now() + waitMs;
  let least: number | null = null;
  let rootsFrom = 0;
  let decidedBefore = -1;
  for (;;) {
    options.onPhase({ phase: "asking", share: null, bytes: 0, donor: null });
    const { offers, problems } = await askAll(options, rootsFrom);
    const decided = credibleDecided(view, offers);
    if (offers.length >= view.weakQuorum) least ??= decided;
    const fresh = (candidate: Plan): boolean => !options.fresh || (least !== null && candidate.end >= least);
    const plan = plansOf(crypto, chain, offers).find((candidate) => fresh(candidate) && !tried.has(nameOf(candidate)));
    if (plan) return { plan, offers };
    // Replicas compute a root at or after `rootsFrom`. Roots are comparable only at the same instance, so if the cluster is idle, request the latest.
    if (rootsFrom === 0 || decided === decidedBefore) rootsFrom = decided;
    decidedBefore = decided;
    if (isDenied(view, offers, problems)) throw denied();
    if (performance.now() >= untilMs || (offers.length < view.weakQuorum && problems.every(isRefusal))) {
      throw noPlan(options, offers, problems);
    }
    if (decided === 0 && offers.length >= view.weakQuorum) await options.orderBatch();
    await pause(ASK_AGAIN_MS);
  }
}

function isRefusal({ status }: Problem): boolean {
  return status !== undefined && status >= 400 && status < 500;
}

function isDenied({ weakQuorum }: View, offers: readonly CheckedOffer[], problems: readonly Problem[]): boolean {
  return offers.length < weakQuorum && problems.filter(({ status }) => status === DENIED).length >= weakQuorum;
}

function denied(): QuorateError {
  const why = "a snapshot needs read access to every key, and this client does not have it";
  const todo = "ask an administrator to run: kv client grant --keys HEX --read ''";
  return new QuorateError("NOT_PERMITTED", `${why}; ${todo} (a wrong clock on this machine also causes this error)`);
}

function noPlan({ chain }: SaveOptions, offers: readonly CheckedOffer[], problems: readonly Problem[]): QuorateError {
  const { weakQuorum, n } = chain.newest;
  const enough = offers.length >= weakQuorum;
  const why = enough
    ? `${offers.length} replicas responded, but no checkpoint is confirmed by ${weakQuorum} of them yet; try again, with a longer --timeout`
    : `${offers.length} of ${n} replicas offer a snapshot, but ${weakQuorum} are needed`;
  const said = problems.length === 0 ? "" : ` (${problems.map(({ text }) => text).join("; ")})`;
  return new QuorateError("QUORUM_UNAVAILABLE", `${why}${said}`);
}

async function askAll(
  options: SaveOptions,
  rootsFrom: number,
): Promise<{ offers: CheckedOffer[]; problems: Problem[] }> {
  const { client, crypto, chain } = options;
  const problems: Problem[] = [];
  const answers = await Promise.all(
    chain.newest.members.map(async (member) => {
      const told = await client.offer(member, rootsFrom);
      if (told.value) return [checkedOffer(crypto, chain, member.id, told.value)];
      problems.push({ text: `replica ${member.id}: ${told.problem}`, status: told.status });
      return [];
    }),
  );
  return { offers: answers.flat(), problems };
}

class Download {
  readonly #options: SaveOptions;
  readonly #plan: Plan;
  readonly #offers: readonly CheckedOffer[];

  constructor(options: SaveOptions, plan: Plan, offers: readonly CheckedOffer[]) {
    this.#options = options;
    this.#plan = plan;
    this.#offers = offers;
  }

  async into(path: string): Promise<void> {
    const manifest = await this.#manifest();
    const writer = await SnapshotWriter.create(path);
    try {
      await writer.add("cluster", utf8(clusterFileText(this.#options.clusterFile)));
      for (const link of this.#options.chain.linksFrom(0)) await writer.add("link", encodeLink(link));
      await writer.add("header", encode(imageHeaderSchema, this.#plan.header));
      await writer.add("manifest", manifest.bytes);
      await this.#chunks(writer, manifest.chunks);
      await this.#log(writer);
      await writer.addRoots(this.#plan.roots);
      await writer.finish();
    } catch (error) {
      await writer.abort();
      throw error;
    }
  }

  #member(replica: number): Member {
    return memberOf(this.#options.chain.newest, replica) as Member;
  }

  async #manifest(): Promise<{ bytes: Uint8Array; chunks: readonly ChunkSummary[] }> {
    const { donor, header, root } = this.#plan;
    const { value, problem } = await this.#options.client.manifest(this.#member(donor), {
      instance: header.instance,
      root,
    });
    if (!value) throw new PlanFailed(`its manifest: ${problem}`);
    const chunks = decoded(() => decodeManifest(value.manifest));
    if (isRejection(chunks) || this.#options.crypto.sha256(value.manifest) !== header.manifest) {
      throw new PlanFailed("its manifest is invalid");
    }
    return { bytes: value.manifest, chunks };
  }

  /** Prefetches one chunk. */
  async #chunks(writer: SnapshotWriter, chunks: readonly ChunkSummary[]): Promise<void> {
    const { donor, header } = this.#plan;
    let next = chunks.length > 0 ? this.#chunk(0, chunks) : null;
    let bytes = 0;
    for (let index = 0; next; index++) {
      const chunk: Uint8Array = await next;
      next = index + 1 < chunks.length ? this.#chunk(index + 1, chunks) : null;
      // The next iteration handles the error; until then Node would report it as unhandled.
      next?.catch(() => {});
      await writer.add("chunk", chunk);
      bytes += chunk.length;
      this.#options.onPhase({ phase: "chunks", share: bytes / header.bytes, bytes, donor });
    }
  }

  async #chunk(index: number, chunks: readonly ChunkSummary[]): Promise<Uint8Array> {
    const { donor, header, root } = this.#plan;
    const checkpoint = { instance: header.instance, root };
    const { value, problem } = await this.#options.client.chunk(this.#member(donor), checkpoint, index);
    if (!value) throw new PlanFailed(`chunk ${index + 1} of ${chunks.length}: ${problem}`);
    if (this.#options.crypto.sha256(value.chunk) !== chunks[index]?.digest) {
      throw new PlanFailed(`chunk ${index + 1} of ${chunks.length} has the wrong digest`);
    }
    return value.chunk;
  }

  async #log(writer: SnapshotWriter): Promise<void> {
    const { header, end } = this.#plan;
    let at = { instance: header.instance, digest: header.digest };
    while (at.instance < end) {
      const segment = await this.#segment(at.instance + 1, at.digest);
      await writer.add("history", encodeMessage(segment.message));
      at = segment.last;
      const share = (at.instance - header.instance) / (end - header.instance);
      this.#options.onPhase({ phase: "log", share, bytes: writer.bytes, donor: segment.source });
    }
  }

  /** Fetches a verified part of the log starting at `from`. The member that sends the checkpoint is asked last, to spread the load. */
  async #segment(from: number, previous: string) {
    const { crypto, chain, client } = this.#options;
    const { donor, end } = this.#plan;
    const sources = this.#offers.filter((offer) => holdsLog(offer, from)).map(({ replica }) => replica);
    let trouble = "no replica has it";
    for (const source of sources.sort((a, b) => Number(a === donor) - Number(b === donor))) {
      const { value, problem } = await client.history(this.#member(source), { from, to: end });
      if (!value) {
        trouble = `replica ${source} ${problem}`;
        continue;
      }
      if (value.from !== from || value.previous !== previous) {
        trouble = `replica ${source} has a different history before that instance`;
        continue;
      }
      const proven = provenBatches(crypto, chain, value);
      const last = proven[Math.min(proven.length, end - from + 1) - 1];
      if (last) return { source, last, message: this.#provenUpTo(value, last.instance) };
      trouble = `replica ${source} provided no proof for it`;
    }
    throw new PlanFailed(`the log from instance ${from} onward: ${trouble}`);
  }

  #provenUpTo(history: MessageOf<"HISTORY">, instance: number): MessageOf<"HISTORY"> {
    return provenPrefix(this.#options.crypto, history, instance - history.from + 1);
  }
}
