/** A member that follows a policy (policy.ts) from `begin` on. */
import { copyOf, type Digest } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { encodeMessage, type Message, type MessageType } from "../../../protocol/ordering/messages.ts";
import {
  COLLECTOR,
  decodeEnvelope,
  EVERYBODY,
  encodeEnvelope,
  type Request,
} from "../../../protocol/ordering/request.ts";
import type { Driver } from "../../../server/replica/driver.ts";
import type { Tactic } from "../byzantine/tactic.ts";
import type { Answer, Attacker, Outgoing } from "../contract.ts";
import type { Machine } from "../machine.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { VICTIMS } from "./accounts.ts";
import { type Accusation, buildFalseProposal, buildNamingStop } from "./accusation.ts";
import { BacklogMaker } from "./backlog-maker.ts";
import { BatchMaker } from "./batch-maker.ts";
import { FALSE_ANSWERS } from "./false-answers.ts";
import { FalseCheckpoint } from "./false-checkpoint.ts";
import { type Enveloped, Forger, restrictedTo } from "./forger.ts";
import type { Forgery } from "./forgery.ts";
import { includes, type Peers } from "./peers.ts";
import { GROUPS, type Noise, type Policy, type Rule } from "./policy.ts";
import { type Provocation, provoke } from "./provocation.ts";

const STOP_EVERY_US = 500_000;
/** From the PROPOSE of an accusation to its STOP. */
const ACCUSATION_US = 100_000;

type Periodic = Noise | Forgery | "STOP";

function garbled(bytes: Uint8Array): Uint8Array {
  if (bytes.length === 0) return bytes;
  const envelope = decodeEnvelope(bytes);
  return copyOf(encodeEnvelope({ ...envelope, authenticator: restrictedTo(envelope.authenticator, 0) }));
}

function withGarbledEnvelopes(message: Message): Message {
  if (message.type === "FORWARD") return { ...message, envelope: garbled(message.envelope) };
  return "envelopes" in message ? { ...message, envelopes: message.envelopes.map(garbled) } : message;
}

function withCollector(message: Message): Message {
  if (message.type !== "PROPOSE") return message;
  const mark = (bytes: Uint8Array): Uint8Array =>
    bytes.length === 0 ? bytes : copyOf(encodeEnvelope({ ...decodeEnvelope(bytes), replier: COLLECTOR }));
  return { ...message, envelopes: message.envelopes.map(mark) };
}

function matches({ peers, group }: Rule, { to, message }: Outgoing): boolean {
  return includes(peers, to) && (group === "all" || (GROUPS[group] as readonly MessageType[]).includes(message.type));
}

export class Liar implements Attacker {
  /** How many messages a rule has dropped, delayed or replaced. */
  alteredMessages = 0;
  readonly #world: FaultFreeWorld;
  readonly #machine: Machine;
  readonly #policy: Policy;
  readonly #forger: Forger;
  readonly #batches: BatchMaker;
  readonly #backlog: BacklogMaker | null;
  readonly #checkpoint: FalseCheckpoint;
  /** The first message of each type that it sent. */
  readonly #old = new Map<MessageType, Message>();
  readonly #nextUs = new Map<Periodic, number>();
  readonly #announced = new Map<Digest, Enveloped>();
  /** The requests of correct clients that have reached it since the fault began. */
  readonly #calls = new Set<Digest>();
  /** Sent at the next `idle`. */
  readonly #outbox: Outgoing[] = [];
  readonly #others: readonly number[];
  #falseAnswers: Tactic | null = null;
  #begun = false;
  #silent = false;
  #provoking = false;
  #junk = 0;

  constructor(world: FaultFreeWorld, id: number, policy: Policy) {
    this.#world = world;
    this.#machine = world.machines[id] as Machine;
    this.#policy = policy;
    this.#others = world.machines.map(({ self }) => self).filter((other) => other !== id);
    this.#forger = new Forger(world, id);
    this.#batches = new BatchMaker(world, policy, this.#forger);
    this.#checkpoint = new FalseCheckpoint(world.crypto, policy.falseChunks);
    this.#machine.corruptReplica = (replica) => this.#corrupt(replica);
    const [machine, forger] = [this.#machine, this.#forger];
    const parts = { world, machine, forger, send: this.#send.bind(this), serve: this.#serve.bind(this) };
    this.#backlog = policy.backlog && new BacklogMaker(parts, policy.backlog);
    world.corrupt(id, () => this);
  }

  #corrupt(replica: Driver): void {
    this.#batches.corrupt(replica);
    const { queue } = replica.core;
    const add = queue.add.bind(queue);
    queue.add = (request, envelope, ...rest) => {
      this.#noteCall(request);
      this.#backlog?.observe(request, envelope);
      return !this.#backlog?.withholds(request.digest) && add(request, envelope, ...rest);
    };
  }

  #noteCall({ client, digest }: Request): void {
    if (!this.#begun || !VICTIMS.has(client)) return;
    for (const forgery of this.#policy.forgeries) if (forgery.floods) this.#sendBurst(forgery);
    if (this.#calls.has(digest)) return;
    this.#calls.add(digest);
    this.#accuse("call");
  }

  /** Does not wait for `idle`, so that the burst arrives right behind a copy of the call. */
  #sendBurst(forgery: Forgery): void {
    const { parts, number } = this.#machine;
    for (const { to, message } of this.#spread(forgery)) parts.links.send(number, to, [encodeMessage(message)]);
  }

  #accuse(trigger: Accusation["trigger"]): void {
    const [world, machine] = [this.#world, this.#machine];
    for (const each of this.#policy.accusations) {
      if (each.trigger !== trigger) continue;
      const delayUs = each.delayMs * 1_000;
      world.scheduler.after(delayUs, () => {
        this.#silent ||= each.fallsSilent === true;
        this.#send(each.proposesTo, buildFalseProposal(world, machine, this.#forger));
      });
      world.scheduler.after(delayUs + ACCUSATION_US, () => {
        this.#send(each.stopsTo, buildNamingStop(machine, each));
        if (each.baitBytes) this.#baitNextLeader(each.baitBytes);
      });
    }
  }

  #baitNextLeader(bytes: number): void {
    const next = 1 << (((this.#machine.replica?.core.leader ?? 0) + 1) % this.#world.machines.length);
    this.#send(next, this.#forwardOf(this.#forger.buildPutFor(next, bytes)));
  }

  #send(peers: Peers, message: Message): void {
    for (const to of this.#others) if (includes(peers, to)) this.#outbox.push({ to, message });
  }

  #serve({ request, envelope }: Enveloped): void {
    this.#batches.release(request);
    this.#machine.replica?.input({ type: "request", request, envelope, replier: EVERYBODY });
  }

  get hoardedRequests(): number {
    return this.#backlog?.hoardedRequests ?? 0;
  }

  get ignoredRequests(): number {
    return this.#batches.ignoredRequests;
  }

  get forgedRequests(): number {
    return this.#forger.forgedRequests;
  }

  get twinRequests(): number {
    return this.#forger.twinRequests;
  }

  async provoke(provocation: Provocation): Promise<void> {
    const send = (to: number, message: Message): void => void this.#outbox.push({ to, message });
    this.#provoking = true;
    await provoke({ world: this.#world, forger: this.#forger, send }, provocation);
    this.#provoking = false;
  }

  /** `endpoint` is where the correct clients are. */
  begin(endpoint: number): void {
    const { answers, falseAnswers, emptyEveryMs } = this.#policy;
    const machine = this.#machine;
    this.#begun = true;
    this.#batches.begin();
    this.#backlog?.begin();
    this.#accuse("start");
    const { random } = this.#world.scheduler;
    const answerer = { self: machine.self, others: this.#others, guild: this.#world, random };
    this.#falseAnswers = falseAnswers && FALSE_ANSWERS[falseAnswers](answerer);
    if (emptyEveryMs > 0) machine.wakeAfterMs = emptyEveryMs;
    if (answers === "unreachable") {
      const paths = [[endpoint, machine.number] as const, [machine.number, endpoint] as const];
      this.#world.network.block(paths, 1_000);
    }
  }

  observe(from: number, message: Message): void {
    if (message.type === "FETCH_REQUESTS") {
      for (const digest of message.digests) {
        const announced = this.#announced.get(digest);
        if (announced) this.#outbox.push({ to: from, message: this.#forwardOf(announced) });
      }
    }
    if (message.type !== "PROPOSE" || this.#policy.forgeries.length === 0 || !this.#world.machines[from]?.trusted)
      return;
    const { requests } = decodeBatch(this.#world.crypto, copyOf(message.batch));
    for (const [at, request] of requests.entries()) this.#forger.remember(request, message.envelopes[at] as Uint8Array);
  }

  rewrite({ to, message }: Outgoing): readonly Outgoing[] {
    if (!this.#old.has(message.type)) this.#old.set(message.type, structuredClone(message));
    if (this.#provoking && ["FORWARD", "ANNOUNCE", "STOP", "PROPOSE"].includes(message.type)) return [];
    if (!this.#begun) return [{ to, message }];
    if (this.#silent && message.type !== "STATUS") return [];
    const { resignsAfterMs, collects } = this.#policy;
    if (message.type === "FETCH_REQUESTS" && message.digests.every((each) => this.#backlog?.withholds(each))) return [];
    if (message.type === "STOP" && resignsAfterMs !== 0)
      return resignsAfterMs === null ? [] : [{ to, message, delayUs: resignsAfterMs * 1_000 }];
    const sent = this.#applyRule({
      to,
      message: this.#checkpoint.falsify(collects ? withCollector(message) : message),
    });
    const digests = message.type === "PROPOSE" ? [...this.#batches.forgedDigests] : [];
    return digests.length > 0 ? [...sent, { to, message: { type: "HAVE", ...this.#place, digests } }] : sent;
  }

  #applyRule(outgoing: Outgoing): readonly Outgoing[] {
    const { to, message } = outgoing;
    const rule = this.#policy.rules.find((each) => matches(each, outgoing));
    if (!rule || !this.#world.scheduler.random.chance(rule.share)) return [outgoing];
    this.alteredMessages++;
    const delayed = { to, message, delayUs: rule.delayMs * 1_000 };
    switch (rule.action) {
      case "drop":
        return [];
      case "delay":
        return [delayed];
      case "repeat":
        return [outgoing, delayed];
      case "old":
        return [{ to, message: this.#old.get(message.type) ?? message }];
      case "junk":
        return [{ to, message: this.#junkOf("PROPOSE", 10_000) }];
      case "fork":
        return [{ to, message: this.#fork(outgoing) }];
      case "garble":
        return [{ to, message: withGarbledEnvelopes(message) }];
      default:
        return assertNever(rule.action);
    }
  }

  #fork({ to, message }: Outgoing): Message {
    if (message.type !== "PROPOSE" && message.type !== "SYNC") return message;
    const { requests, timestampMs, upgrade, ...rest } = decodeBatch(this.#world.crypto, message.batch);
    const changed = { timestampMs: timestampMs + 1 + to, upgrades: upgrade !== undefined };
    return { ...message, batch: encodeBatch({ requests: requests.map(({ bytes }) => bytes), ...changed, ...rest }) };
  }

  idle(): readonly Outgoing[] {
    if (!this.#begun) return this.#outbox.splice(0);
    const { noise, forgeries, asksForChange } = this.#policy;
    const others = this.#others;
    const sent = this.#outbox.splice(0);
    for (const each of noise) {
      if (!this.#isDue(each, each.everyMs * 1_000)) continue;
      const message = this.#junkOf(each.type, each.bytes);
      for (const to of others) if (includes(each.peers, to)) sent.push({ to, message });
    }
    for (const forgery of forgeries) {
      if (forgery.route === "batch" || !this.#isDue(forgery, forgery.everyMs * 1_000)) continue;
      sent.push(...this.#spread(forgery));
    }
    const core = this.#machine.replica?.core;
    if (asksForChange && core && core.leader !== this.#machine.self && this.#isDue("STOP", STOP_EVERY_US)) {
      for (const to of others)
        sent.push({ to, message: { type: "STOP", view: 0, regency: core.regency + 1, named: [] } });
    }
    return sent;
  }

  #isDue(what: Periodic, everyUs: number): boolean {
    const { nowUs } = this.#world;
    if (nowUs < (this.#nextUs.get(what) ?? 0)) return false;
    this.#nextUs.set(what, nowUs + everyUs);
    return true;
  }

  #spread(forgery: Forgery): Outgoing[] {
    const peers = this.#others.filter((to) => includes(forgery.peers, to));
    const { validFor, route } = forgery;
    const shared = validFor === "receiver" ? null : [...this.#forger.make(forgery, validFor)];
    return peers.flatMap((to): Outgoing[] => {
      const made = shared ?? [...this.#forger.make(forgery, 1 << to)];
      if (route === "forward" || made.length === 0) return made.map((each) => ({ to, message: this.#forwardOf(each) }));
      if (route === "announce") for (const each of made) this.#announced.set(each.request.digest, each);
      const digests = made.map(({ request }) => request.digest);
      const decided = this.#machine.replica?.core.lastDecided ?? 0;
      return [{ to, message: { type: "ANNOUNCE", ...this.#place, decided, echo: false, digests } }];
    });
  }

  #forwardOf({ request, envelope }: Enveloped): Message {
    return { type: "FORWARD", ...this.#place, request: request.bytes, envelope };
  }

  get #place(): { readonly view: number; readonly regency: number } {
    return { view: 0, regency: this.#machine.replica?.core.regency ?? 0 };
  }

  answer(answer: Answer): readonly Answer[] {
    const answers = this.#begun ? this.#policy.answers : "all";
    if (answers === "none") return [];
    const told = this.#falseAnswers?.answer?.(answer) ?? [answer];
    return answers === "late" ? told.map((each) => ({ ...each, delayUs: this.#policy.lateAnswerMs * 1_000 })) : told;
  }

  toldTimeMs(timeMs: number): number {
    return this.#falseAnswers?.toldTimeMs?.(timeMs) ?? timeMs;
  }

  /** Well-formed, different each time, and about an instance that was decided long ago. */
  #junkOf(type: Noise["type"], bytes: number): Message {
    const batch = new Uint8Array(bytes).fill(++this.#junk);
    const place = { view: 0, regency: 0 };
    const digest = this.#world.cluster.genesis;
    if (type === "PROPOSE") return { type, ...place, instance: 1, batch, envelopes: [] };
    if (type === "SYNC") return { type, ...place, stopData: [], batch, envelopes: [] };
    if (type === "BATCH") return { type, ...place, instance: 1, digest, batch };
    return { type, ...place, from: 1, previous: digest, batches: [batch], proof: null };
  }
}
