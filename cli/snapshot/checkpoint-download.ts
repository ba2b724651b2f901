/**
 * Downloads a plan's manifest and chunks into the file. It is the I/O of the `CheckpointFetch` that replicas use, so
 * the same checks apply, and the same bound on a donor that trickles (protocol section 6, "Trickling").
 */
import { EMPTY } from "../../protocol/base/bytes.ts";
import { encodeManifest, rootOf } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import { TICK_US } from "../../server/recovery/answer-timeout.ts";
import { CheckpointFetch } from "../../server/recovery/checkpoint-fetch.ts";
import type { ImageRequest, OfferedCheckpoint } from "../../server/recovery/chunk-source.ts";
import { closestCheckpoint } from "../../server/recovery/donor-choice.ts";
import { reasonOf } from "../../server/recovery/reasons.ts";
import type { VerifiedChunk } from "../../server/recovery/transfer-contract.ts";
import { ANSWERS_AT_ONCE } from "../../server/snapshot/access.ts";
import type { ChunkPlacer } from "../../server/snapshot/file.ts";
import { formatBytes } from "../terminal/text.ts";
import type { Download } from "./download-contract.ts";
import { PlanFailed } from "./failures.ts";
import { sizesOffered } from "./plan.ts";
import { waitFor } from "./waiting.ts";

const RENEW_OFFERS_MS = 1_000;

interface Answer {
  readonly from: ReplicaId;
  /** Without content if the request failed. */
  readonly message: MessageOf<"MANIFEST"> | MessageOf<"CHUNK">;
  readonly problem: string | null;
}

export class CheckpointDownload {
  readonly #download: Download;
  readonly #fetch: CheckpointFetch;
  readonly #pending = new Map<string, ReplicaId>();
  readonly #answers: Answer[] = [];
  readonly #unwritten: VerifiedChunk[] = [];
  #renewedMs: number;
  #place: ChunkPlacer | null = null;
  #waiter: { resolve(value?: unknown): void; reject(error: unknown): void } | null = null;

  constructor(download: Download) {
    this.#download = download;
    const { crypto, chain, clock, plan, failures, periodMs, onTrouble } = download;
    const { id: view, weakQuorum } = chain.newest;
    this.#renewedMs = clock.monotonicMs();
    this.#fetch = new CheckpointFetch({
      crypto,
      view,
      port: {
        nowUs: () => 1_000 * clock.monotonicMs(),
        send: (to, request) => void this.#request(to, request).catch((error: unknown) => this.#waiter?.reject(error)),
      },
      donor: { member: plan.donor, header: plan.header, root: plan.root },
      others: () => this.#listCheckpoints(),
      secondariesMax: Math.max(1, weakQuorum - 1),
      askedMax: ANSWERS_AT_ONCE,
      held: new Map(),
      periodUs: 1_000 * periodMs,
      credibleBytes: () => this.#credibleBytes,
      // Each request has its own timeout.
      silenceUs: () => Number.POSITIVE_INFINITY,
      lied: (member, code) => {
        failures.exclude(member);
        onTrouble(`replica ${member}: ${reasonOf(code)}`);
      },
      retain: () => {},
      stage: (chunks) => this.#unwritten.push(...chunks),
    });
  }

  /** @throws PlanFailed */
  async run(): Promise<void> {
    const { clock, plan, onPhase } = this.#download;
    const { donor, header } = plan;
    const fetch = this.#fetch;
    for (;;) {
      for (const answer of this.#answers.splice(0)) this.#take(answer);
      fetch.ask();
      this.#renewOffers();
      await this.#write();
      onPhase({ phase: "chunks", share: fetch.bytes / Math.max(1, header.bytes), bytes: fetch.bytes, donor });
      if (fetch.complete) return;
      if (fetch.outpaced) {
        const sent = `${formatBytes(fetch.bytes)} of ${formatBytes(header.bytes)}`;
        throw new PlanFailed(`it has sent only ${sent}, and another replica is far faster`, "slow", [donor]);
      }
      if (this.#answers.length > 0) continue;
      const answered = new Promise((resolve, reject) => {
        this.#waiter = { resolve, reject };
      });
      await waitFor(clock, TICK_US / 1_000, answered);
    }
  }

  get #credibleBytes(): number {
    const { poll, chain, plan } = this.#download;
    return sizesOffered(poll.offers)[chain.newest.weakQuorum - 1] ?? plan.header.bytes;
  }

  /**
   * The members replace their checkpoints, and without one that still exists, none could be compared with the donor.
   */
  #renewOffers(): void {
    const { clock, chain, poll } = this.#download;
    if (clock.monotonicMs() - this.#renewedMs < RENEW_OFFERS_MS) return;
    this.#renewedMs = clock.monotonicMs();
    for (const member of chain.newest.members) {
      // Behind a chunk on a slow line, the request would time out and close that connection.
      if ([...this.#pending.values()].includes(member.id)) continue;
      poll.renew(member).catch((error: unknown) => this.#waiter?.reject(error));
    }
  }

  #listCheckpoints(): OfferedCheckpoint[] {
    const { crypto, chain, plan, poll, failures } = this.#download;
    const near = { instance: plan.header.instance, credibleBytes: this.#credibleBytes };
    return poll.offers.flatMap(({ replica: member, checkpoints }) => {
      // An older checkpoint may be dropped at any moment, and is worth that risk only if it is the plan's.
      const header = closestCheckpoint(
        checkpoints.filter(({ instance }, at) => at === 0 || instance === near.instance),
        near,
      );
      return header && !failures.isExcluded(member)
        ? [{ member, header, root: rootOf(crypto, chain.genesis, header) }]
        : [];
    });
  }

  async #request(from: ReplicaId, request: ImageRequest): Promise<void> {
    const { chain, client } = this.#download;
    const member = memberOf(chain.newest, from) as Member;
    const name = `${from} ${request.type === "FETCH_CHUNK" ? request.index : "manifest"}`;
    // The fetch repeats requests, because links between replicas may lose them. Here each one ends with an answer.
    if (this.#pending.has(name)) return;
    this.#pending.set(name, from);
    if (request.type === "FETCH_CHUNK") {
      const { value, problem } = await client.chunk(member, request, request.index);
      this.#answers.push({ from, problem, message: { ...request, type: "CHUNK", chunk: value?.chunk ?? EMPTY } });
    } else {
      const { value, problem } = await client.manifest(member, request);
      this.#answers.push({
        from,
        problem,
        message: { ...request, type: "MANIFEST", manifest: value?.manifest ?? EMPTY },
      });
    }
    this.#pending.delete(name);
    this.#waiter?.resolve();
  }

  #take({ from, message, problem }: Answer): void {
    const failure = this.#fetch.onAnswer(from, message);
    if (!failure) return;
    const { donor, header } = this.#download.plan;
    const part = message.type === "CHUNK" ? `chunk ${message.index + 1} of ${header.chunks}` : "its manifest";
    if (failure.type === "gone")
      throw new PlanFailed(`${part}: ${problem ?? reasonOf(failure.code)}`, "unavailable", [donor]);
    const why = failure.code === "CHUNK_DIGEST" ? `${part} has the wrong digest` : reasonOf(failure.code);
    throw new PlanFailed(why, "lied", [donor]);
  }

  async #write(): Promise<void> {
    const { writer } = this.#download;
    const { manifest } = this.#fetch;
    if (!manifest) return;
    if (!this.#place) {
      await writer.add("manifest", encodeManifest(manifest));
      this.#place = writer.reserveChunks(manifest);
    }
    this.#fetch.flush();
    for (const { digest, encoded } of this.#unwritten.splice(0)) {
      await this.#place(digest, encoded);
      this.#fetch.onStaged([digest]);
    }
  }
}
