/**
 * Downloads a plan's manifest and chunks into the file. It is the I/O of the `CheckpointFetch` that replicas use, so
 * the same checks apply, and the same bounds on a donor that is silent or trickles (protocol section 6).
 */
import { formatBytes } from "../../client/base/text.ts";
import { EMPTY } from "../../protocol/base/bytes.ts";
import { rootOf } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf } from "../../protocol/ordering/view.ts";
import { CheckpointFetch } from "../../server/recovery/checkpoint-fetch.ts";
import type { ImageRequest, OfferedCheckpoint } from "../../server/recovery/chunk-source.ts";
import { closestCheckpoint } from "../../server/recovery/donor-choice.ts";
import { TRICKLE_PERIODS } from "../../server/recovery/patience.ts";
import { reasonOf } from "../../server/recovery/reasons.ts";
import type { VerifiedChunk } from "../../server/recovery/transfer-contract.ts";
import { ANSWERS_AT_ONCE } from "../../server/snapshot/access.ts";
import type { Download } from "./download-contract.ts";
import { PlanFailed } from "./failures.ts";
import { type Answer, OpenRequests } from "./open-requests.ts";
import { sizesOffered } from "./plan.ts";

/**
 * Offers are renewed after this share of the time so far, within these bounds, so that they take little of the line.
 */
const RENEWAL = { share: 0.5, usMin: 1_000_000, usMax: 15_000_000 };

/**
 * On a full line, one connection can starve, and giving up on it discards the chunks in transit. So while bytes keep
 * arriving, a member may be silent this many times as long. That is also the most that a faulty member can cause.
 */
const FULL_LINE = { silenceTimes: 4, gapUsMax: 5_000_000 };
const MIB = 1024 * 1024;

type ImageMessage = MessageOf<"MANIFEST"> | MessageOf<"CHUNK">;

export class CheckpointDownload {
  readonly #download: Download;
  readonly #fetch: CheckpointFetch;
  readonly #requests: OpenRequests<ImageRequest, ImageMessage>;
  readonly #unwritten: VerifiedChunk[] = [];
  readonly #startedUs: number;
  #renewedUs: number;
  #judgedUs: number;
  /** When bytes of any member last arrived. */
  #heardUs = Number.NEGATIVE_INFINITY;
  /** The time in which fewer than W members have offered a checkpoint. */
  #scarceUs = 0;
  #hasBegunFile = false;
  /** The time up to the last new chunk. Silence does not add to it, or a silent member would extend its own limit. */
  investedUs = 0;

  constructor(download: Download) {
    this.#download = download;
    const { crypto, chain, client, clock, plan, failures, patience, draft, onTrouble } = download;
    const view = chain.newest;
    this.#startedUs = this.#nowUs;
    this.#renewedUs = this.#startedUs;
    this.#judgedUs = this.#startedUs;
    this.#requests = new OpenRequests<ImageRequest, ImageMessage>({
      view,
      clock,
      ask: (member, request, flow) =>
        request.type === "FETCH_CHUNK" ? client.chunk(member, request, flow) : client.manifest(member, request, flow),
      nameOf: (request) => `${request.root} ${request.type === "FETCH_CHUNK" ? request.index : "manifest"}`,
      onProgress: (from, progress) => {
        this.#heardUs = this.#nowUs;
        this.#fetch.onProgress(from, progress);
      },
    });
    this.#fetch = new CheckpointFetch({
      crypto,
      view: view.id,
      port: { nowUs: () => this.#nowUs, send: (to, request) => this.#requests.send(to, request) },
      donor: { member: plan.donor, header: plan.header, root: plan.root },
      others: () => this.#listCheckpoints(),
      secondariesMax: Math.max(1, view.weakQuorum - 1),
      askedMax: ANSWERS_AT_ONCE,
      held: draft.held,
      periodUs: patience.periodUs(0),
      credibleBytes: () => this.#credibleBytes,
      silenceUs: (member) => {
        const isLineFull = this.#nowUs - this.#heardUs < FULL_LINE.gapUsMax;
        return (isLineFull ? FULL_LINE.silenceTimes : 1) * patience.silenceUs(member, this.investedUs);
      },
      lied: (member, code) => {
        failures.exclude(member);
        onTrouble(`replica ${member}: ${reasonOf(code)}`);
      },
      retain: () => {},
      stage: (chunks) => this.#unwritten.push(...chunks),
    });
  }

  get #nowUs(): number {
    return 1_000 * this.#download.clock.monotonicMs();
  }

  /** @throws PlanFailed */
  async run(): Promise<void> {
    const { plan, onPhase } = this.#download;
    const { donor, header } = plan;
    const fetch = this.#fetch;
    try {
      for (fetch.ask(); !fetch.complete;) {
        const answers = await this.#requests.next();
        const failure = answers.map((answer) => this.#take(answer)).find(Boolean) ?? this.#judgeDonor();
        if (!failure) fetch.ask();
        this.#requests.cancel((member) => !fetch.hasSource(member));
        await this.#write();
        if (failure) throw failure;
        this.#renew();
        onPhase({ phase: "chunks", share: fetch.bytes / Math.max(1, header.bytes), bytes: fetch.bytes, donor });
      }
    } finally {
      this.#requests.cancel();
    }
  }

  #judgeDonor(): PlanFailed | null {
    const { chain, plan, poll, patience } = this.#download;
    const { donor, header } = plan;
    const fetch = this.#fetch;
    const sent = (): string => `${formatBytes(fetch.bytes)} of ${formatBytes(header.bytes)}`;
    if (fetch.outpaced)
      return new PlanFailed(`it has sent only ${sent()}, and another replica is far faster`, "slow", [donor]);
    if (fetch.stalled) return new PlanFailed(`it has stopped sending after ${sent()}`, "silent", [donor]);
    // If members are out of reach or have full disks, no correct one may be left for a comparison.
    if (sizesOffered(poll.currentOffers).length < chain.newest.weakQuorum)
      this.#scarceUs += this.#nowUs - this.#judgedUs;
    this.#judgedUs = this.#nowUs;
    const allowedUs = TRICKLE_PERIODS * patience.periodUs(0) * (1 + fetch.receivedBytes / MIB);
    return this.#scarceUs < allowedUs ? null : new PlanFailed(`it has sent only ${sent()}`, "slow", [donor]);
  }

  get #credibleBytes(): number {
    const { poll, chain, plan } = this.#download;
    return sizesOffered(poll.offers)[chain.newest.weakQuorum - 1] ?? plan.header.bytes;
  }

  #renew(): void {
    const { chain, client, plan, poll } = this.#download;
    const pauseUs = RENEWAL.share * (this.#renewedUs - this.#startedUs);
    if (this.#nowUs - this.#renewedUs < Math.min(RENEWAL.usMax, Math.max(RENEWAL.usMin, pauseUs))) return;
    this.#renewedUs = this.#nowUs;
    // The members replace their checkpoints, and without one that still exists, none could be compared with the donor.
    poll.renew();
    if (pauseUs < RENEWAL.usMax) return;
    // A member drops an old checkpoint after a minute without a request for it, and one chunk can take longer.
    const donor = memberOf(chain.newest, plan.donor) as Member;
    void client.manifest(donor, { instance: plan.header.instance, root: plan.root });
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

  #take({ from, request, value, problem }: Answer<ImageRequest, ImageMessage>): PlanFailed | null {
    const receivedBytes = this.#fetch.receivedBytes;
    const failure = this.#fetch.onAnswer(from, asAnswerTo(request, value));
    if (this.#fetch.receivedBytes > receivedBytes) this.investedUs = this.#nowUs - this.#startedUs;
    if (!failure) return null;
    const { donor, header } = this.#download.plan;
    const part = request.type === "FETCH_CHUNK" ? `chunk ${request.index + 1} of ${header.chunks}` : "its manifest";
    if (failure.type === "gone")
      return new PlanFailed(`${part}: ${problem ?? reasonOf(failure.code)}`, "unavailable", [donor]);
    const why = failure.code === "CHUNK_DIGEST" ? `${part} has the wrong digest` : reasonOf(failure.code);
    return new PlanFailed(why, "lied", [donor]);
  }

  async #write(): Promise<void> {
    const { chain, plan, draft } = this.#download;
    const { manifest } = this.#fetch;
    if (!manifest) return;
    if (!this.#hasBegunFile) await draft.begin(chain, plan, manifest);
    this.#hasBegunFile = true;
    this.#fetch.flush();
    for (const { digest, encoded } of this.#unwritten.splice(0)) {
      await draft.addChunk(digest, encoded);
      this.#fetch.onStaged([digest]);
    }
  }
}

/** A failed request gets the empty answer by which a replica says that it lacks the checkpoint. */
function asAnswerTo(request: ImageRequest, answer: ImageMessage | null): ImageMessage {
  if (request.type === "FETCH_CHUNK")
    return { ...request, type: "CHUNK", chunk: answer?.type === "CHUNK" ? answer.chunk : EMPTY };
  return { ...request, type: "MANIFEST", manifest: answer?.type === "MANIFEST" ? answer.manifest : EMPTY };
}
