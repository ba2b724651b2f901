/**
 * A real core whose disk, verifications, executions and fetches finish only when the search says so. Nothing that it
 * sends arrives, except its requests for batches and the log.
 *
 * It checks that the core decides what the others decided, never replaces a decided batch, and never contradicts its
 * own votes.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { holdsReconfiguration } from "../../../protocol/ordering/batch.ts";
import { isFor } from "../../../protocol/ordering/message-routes.ts";
import { encodeMessage, type Message, type MessageOf } from "../../../protocol/ordering/messages.ts";
import type { CoreRecord, Decision, Effect, Input } from "../../../server/consensus/state/contract.ts";
import { Violation } from "../contract.ts";
import { boot, copyOfDisk, type Disk, GENESIS, type SimulatedReplica, writeRecord } from "../core-replica.ts";
import { fastCrypto } from "../fast-crypto.ts";
import type { Random } from "../random.ts";
import { REQUEST_TIMEOUT_MS, type Recording, type Sent } from "./recording.ts";

export class SlowReplica {
  readonly #recording: Recording;
  readonly #random: Random;
  readonly #trace: (line: string) => void;
  readonly #disk: Disk;
  /** The digest of its vote in each round. */
  readonly #votes = new Map<string, Digest>();
  readonly decided = new Map<number, Digest>();
  #process: SimulatedReplica;
  #answers: Sent[] = [];
  /** Verifications of STATUS messages that take very long. */
  #starved: SimulatedReplica["verifying"] = [];
  #nowUs = 1_000_000;
  #decidedBeforeStep = 0;

  constructor(recording: Recording, random: Random, trace: (line: string) => void) {
    this.#recording = recording;
    this.#random = random;
    this.#trace = trace;
    this.#disk = copyOfDisk((recording.cluster.replicas[recording.late] as SimulatedReplica).disk);
    this.#process = this.#boot();
  }

  get core() {
    return this.#process.core;
  }

  /** Whether it has decided in the step that is running. */
  get isDeciding(): boolean {
    return this.core.lastDecided > this.#decidedBeforeStep;
  }

  /**
   * A real replica does not start beyond the end of its view, so an uncertified last batch that ends it counts as
   * undecided.
   */
  #boot(): SimulatedReplica {
    const { cluster, late } = this.#recording;
    const { instances } = this.#disk;
    const last = instances.get(instances.size);
    if (last && !last.certificate && holdsReconfiguration(fastCrypto, last.batch))
      instances.set(last.instance, { ...last, certificate: { ...last, view: 9, votes: [] } });
    const booted = boot({
      view: cluster.view,
      id: late,
      slot: late,
      disk: this.#disk,
      authenticate: () => "authentic",
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      hear: 0,
      levelNewest: LEVEL_NEWEST,
      level: LEVEL_NEWEST,
      wakeMs: () => null,
      foundingUpgrades: [],
    });
    if (last) instances.set(last.instance, last);
    return booted;
  }

  receive({ from, message }: Sent): void {
    if (isFor("core", message)) this.step({ type: "message", from, message });
  }

  tick(us: number): void {
    this.#nowUs += us;
    this.step({ type: "tick", nowUs: this.#nowUs, wallMs: Math.floor(this.#nowUs / 1_000) });
  }

  /** Each `finish` method returns false if nothing of its kind is under way. */
  finishVerification(): boolean {
    const { verifying } = this.#process;
    const [check] = verifying.splice(this.#random.below(verifying.length), 1);
    if (check) this.step({ type: "verified", ...check });
    return check !== undefined;
  }

  finishWrite(): boolean {
    const write = this.#process.journaling.shift();
    if (!write) return false;
    this.#reachDisk(write.records);
    this.step({ type: "journaled", ticket: write.ticket });
    return true;
  }

  finishExecution(): boolean {
    const { toExecute, durableUpTo } = this.#process;
    const [next] = toExecute;
    if (!next || next.instance > durableUpTo) return false;
    toExecute.shift();
    this.step({
      type: "executed",
      instance: next.instance,
      timestampMs: next.timestampMs,
      tookUs: 0,
      costs: new Map(),
    });
    return true;
  }

  finishFetch(): boolean {
    const answer = this.#answers.shift();
    if (answer) this.receive(answer);
    return answer !== undefined;
  }

  releaseStarved(): void {
    this.#process.verifying.push(...this.#starved.splice(-1));
  }

  restart({ cleanly }: { cleanly: boolean }): void {
    if (cleanly) {
      while (this.finishWrite());
      this.step({ type: "stop" });
    }
    const { journaling } = this.#process;
    for (const { records } of journaling.slice(0, this.#random.below(journaling.length + 1))) this.#reachDisk(records);
    this.#trace("restart");
    [this.#process, this.#answers, this.#starved] = [this.#boot(), [], []];
    // The newest record does not say that it was decided (safety.md, invariant B).
    for (const instance of this.decided.keys()) if (instance > this.#process.durableUpTo) this.decided.delete(instance);
    this.tick(1_000);
  }

  step(input: Input): void {
    const message = input.type === "message" ? input.message : null;
    const instance = message && "instance" in message ? ` instance ${message.instance}` : "";
    this.#trace(input.type === "message" ? `${input.message.type} from ${input.from}${instance}` : input.type);
    this.#decidedBeforeStep = this.core.lastDecided;
    for (const effect of this.core.step(input)) this.#perform(effect, message);
  }

  #perform(effect: Effect, cause: Message | null): void {
    if (effect.type === "journal") {
      for (const record of effect.records)
        if (record.type === "instance" && (this.decided.get(record.instance) ?? record.digest) !== record.digest)
          throw new Violation("journal", `it replaces the decided batch of instance ${record.instance}`);
      this.#process.journaling.push(effect);
    } else if (effect.type === "verify") {
      const valid = effect.checks.map((each) => fastCrypto.verify(each.publicKey, each.statement, each.signature));
      const starves = cause?.type === "STATUS" && this.#random.chance(0.8);
      (starves ? this.#starved : this.#process.verifying).push({ ticket: effect.ticket, valid });
    } else if (effect.type === "decide") this.#onDecided(effect.decision);
    else if (effect.type === "durable") this.#onDurable(effect.instance);
    else if (effect.type === "broadcast") this.#onBroadcast(effect.message);
    else if (effect.type === "send") this.#onSent(effect.to, effect.message);
    else if (effect.type === "stopping" && effect.messages) this.#disk.cleanStop = effect.messages.map(encodeMessage);
    else if (effect.type === "otherHistory") throw new Violation("agreement", "it finds another history");
  }

  #onDecided({ instance, digest, batch }: Decision): void {
    const { cluster, link } = this.#recording;
    if ((cluster.decided.get(instance) ?? digest) !== digest || (link && instance > link.instance))
      throw new Violation("agreement", `it decides another batch in instance ${instance}`);
    this.decided.set(instance, digest);
    this.#process.toExecute.push({ instance, digest, timestampMs: batch.timestampMs, requests: batch.requests });
  }

  #onDurable(upTo: number): void {
    for (let instance = this.#process.durableUpTo + 1; instance <= upTo; instance++)
      if (this.#disk.instances.get(instance)?.digest !== this.decided.get(instance))
        throw new Violation("journal", `instance ${instance} is durable, but not in the journal`);
    this.#process.durableUpTo = upTo;
  }

  /** Encoding throws if a lie has made a field too large. */
  #onBroadcast(message: Message): void {
    encodeMessage(message);
    if (message.type !== "WRITE" && message.type !== "ACCEPT" && message.type !== "SIGNED_ACCEPT") return;
    const kind = message.type === "WRITE" ? "WRITE" : "ACCEPT";
    const round = `${kind} in regency ${message.regency}, instance ${message.instance}`;
    const earlier = this.#votes.get(round);
    if (earlier && earlier !== message.digest) throw new Violation("votes", `it sends a second ${round}`);
    if (!earlier && message.regency !== this.#disk.regency)
      throw new Violation("votes", `it sends a ${round}, which is not its journaled regency`);
    this.#votes.set(round, message.digest);
  }

  #onSent(to: number, message: Message): void {
    encodeMessage(message);
    if (message.type === "FETCH_HISTORY") this.#serveHistory(to, message);
    if (message.type !== "FETCH_BATCH") return;
    const batch = this.#recording.batches.get(message.digest);
    if (batch) this.#answers.push({ from: to, message: { ...message, type: "BATCH", batch } });
  }

  /** Serves up to three batches, proven by a certificate among or after them, if there is one. */
  #serveHistory(donor: number, { from, to }: MessageOf<"FETCH_HISTORY">): void {
    const { disk, durableUpTo } = this.#recording.cluster.replicas[donor] as SimulatedReplica;
    const last = Math.min(to, durableUpTo, from + this.#random.below(3));
    const records = [...disk.instances.values()]
      .filter(({ instance }) => instance >= from && instance <= last)
      .sort((a, b) => a.instance - b.instance);
    if (records.length === 0) return;
    const next = disk.instances.get(last + 1);
    const within = records.findLast(({ certificate }) => certificate)?.certificate ?? null;
    const proof =
      next?.certificate && this.#random.chance(0.7)
        ? { links: [next.batchDigest], certificate: next.certificate }
        : within && { links: [], certificate: within };
    const [previous, batches] = [disk.instances.get(from - 1)?.digest ?? GENESIS, records.map(({ batch }) => batch)];
    this.#answers.push({
      from: donor,
      message: { type: "HISTORY", view: 0, regency: 0, from, previous, batches, proof },
    });
  }

  #reachDisk(records: readonly CoreRecord[]): void {
    const disk = this.#disk;
    for (const record of records) {
      if (record.type === "instance" && record.instance > disk.instances.size + 1)
        throw new Violation("journal", "its journal has a gap");
      writeRecord(disk, record);
    }
  }
}
