/**
 * Downloads the proven log of a plan into the file, in order and with its certificates. `LogRequests` chooses the
 * sources, as for a replica. Log that fewer than W members send may come from faulty ones alone, so the time for it is
 * limited.
 */
import { isRejection } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import { decodeMessage, encodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { LogRequests } from "../../server/recovery/log-requests.ts";
import { LOG_SILENCE_TIMES, TRICKLE_PERIODS } from "../../server/recovery/patience.ts";
import { reasonOf } from "../../server/recovery/reasons.ts";
import type { Range } from "../../server/recovery/segments.ts";
import { provenBatches, provenPrefix } from "../../server/snapshot/history-proof.ts";
import type { Download } from "./download-contract.ts";
import { PlanFailed } from "./failures.ts";
import { type Answer, OpenRequests } from "./open-requests.ts";
import { holdsLog } from "./plan.ts";

type History = MessageOf<"HISTORY">;

export class LogDownload {
  readonly #download: Download;
  readonly #investedUs: number;
  readonly #sources: LogRequests;
  readonly #requests: OpenRequests<Range, History>;
  /** The members that have answered without a proof of the next batch. */
  readonly #failed = new Set<ReplicaId>();
  #trouble = "no replica has it";
  #last: Pick<Position, "instance" | "digest">;
  #judgedUs: number;
  #progressUs: number;
  /** The time in which fewer than W members could be asked. */
  #scarceUs = 0;

  /** `investedUs` is what the chunks took, which another plan may cost again. */
  constructor(download: Download, investedUs: number) {
    const { chain, client, clock, plan } = download;
    this.#download = download;
    this.#investedUs = investedUs;
    this.#last = plan.header;
    this.#judgedUs = this.#nowUs;
    this.#progressUs = this.#nowUs;
    this.#requests = new OpenRequests<Range, History>({
      view: chain.newest,
      clock,
      ask: (member, range, flow) => client.history(member, range, flow),
      nameOf: ({ from }) => `${from}`,
      onProgress: (from, progress) => this.#sources.onProgress(from, progress),
    });
    this.#sources = new LogRequests({
      // Nothing is known about the line of the machine that saves.
      linkBytesPerSMin: 0,
      nowUs: () => this.#nowUs,
      send: (to, message) => {
        if (message.type === "FETCH_HISTORY") this.#requests.sendOnly(to, message);
      },
    });
  }

  get #nowUs(): number {
    return 1_000 * this.#download.clock.monotonicMs();
  }

  get #next(): number {
    return this.#last.instance + 1;
  }

  get #holders(): ReplicaId[] {
    const offers = this.#download.poll.offers.filter((offer) => holdsLog(offer, this.#next));
    return offers.map(({ replica }) => replica).filter((member) => !this.#failed.has(member));
  }

  /** @throws PlanFailed */
  async run(): Promise<void> {
    try {
      while (this.#next <= this.#download.plan.end) {
        this.#requireSupply();
        this.#ask();
        for (const answer of await this.#requests.next()) await this.#take(answer);
      }
    } finally {
      this.#requests.cancel();
    }
  }

  #ask(): void {
    const { chain, plan } = this.#download;
    const sources = this.#sources;
    const from = this.#next;
    sources.expire();
    sources.review(chain.newest, from);
    const open = [...sources.open.values()].filter(({ to }) => to >= from);
    // A slow source cedes its first batches, and only those are requested from another.
    const to = Math.min(plan.end, ...open.map((range) => range.from - 1));
    const [source] = sources.eligible(this.#holders.filter((member) => !sources.avoids(member)));
    if (source !== undefined && to >= from) sources.ask(source, { view: chain.newest.id, regency: 0 }, { from, to });
  }

  #requireSupply(): void {
    const { chain, plan, patience } = this.#download;
    const holders = this.#holders;
    const unavailable = (why: string): PlanFailed =>
      new PlanFailed(`the log from instance ${this.#next} onward: ${why}`, "unavailable", [
        ...this.#failed,
        ...holders,
      ]);
    if (holders.length === 0) throw unavailable(this.#trouble);
    const silenceUs = LOG_SILENCE_TIMES * patience.silenceUs(plan.donor, this.#investedUs);
    if (this.#sources.arriving) this.#progressUs = this.#nowUs;
    if (this.#nowUs - this.#progressUs >= silenceUs) throw unavailable("no replica sends it");
    const willing = holders.filter((member) => !this.#sources.avoids(member));
    if (willing.length < chain.newest.weakQuorum) this.#scarceUs += this.#nowUs - this.#judgedUs;
    this.#judgedUs = this.#nowUs;
    if (this.#scarceUs < TRICKLE_PERIODS * patience.periodUs(this.#investedUs)) return;
    const who = `${holders.length > 1 ? "replicas" : "replica"} ${holders.join(", ")}`;
    throw new PlanFailed(`the log after its checkpoint arrives too slowly from ${who}`, "slow", holders);
  }

  async #take({ from: source, request, value, problem }: Answer<Range, History>): Promise<void> {
    const { crypto, chain, plan, draft, onPhase } = this.#download;
    const history = value?.from === request.from ? value : null;
    const proven = history ? provenBatches(crypto, chain, history).slice(0, plan.end - history.from + 1) : [];
    const last = proven.at(-1);
    if (!history || !last) return this.#fail(source, problem ?? "provided no proof for it");
    this.#sources.answered(source, history);
    // Another member may have sent the first batches meanwhile.
    const known = this.#next - history.from;
    if (known >= proven.length) return;
    // The certificate covers the digest before the segment, too.
    const previous = proven[known - 1]?.digest ?? history.previous;
    if (previous !== this.#last.digest) throw new PlanFailed(reasonOf("CHECKPOINT_HISTORY"), "lied", [plan.donor]);
    const cut = provenPrefix(crypto, history, proven.length);
    const record = encodeMessage({ ...cut, from: this.#next, previous, batches: cut.batches.slice(known) });
    // Cutting adds links to the proof, perhaps too many. The invalid file would then count against the donor.
    if (isRejection(decodeMessage(record))) return this.#fail(source, "provided no proof for it");
    await draft.writer.add("history", record);
    this.#last = last;
    this.#failed.clear();
    this.#progressUs = this.#nowUs;
    const share = (last.instance - plan.header.instance) / (plan.end - plan.header.instance);
    onPhase({ phase: "log", share, bytes: draft.writer.bytes, donor: source });
  }

  #fail(source: ReplicaId, problem: string): void {
    this.#failed.add(source);
    this.#sources.disconnected(source);
    this.#trouble = `replica ${source} ${problem}`;
  }
}
