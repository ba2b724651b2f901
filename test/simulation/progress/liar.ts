/** A member that follows a policy (policy.ts) from `begin` on. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Message, MessageType } from "../../../protocol/ordering/messages.ts";
import type { Answer, Attacker, Outgoing } from "../contract.ts";
import type { Machine } from "../machine.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { GROUPS, type Noise, type Policy, type Rule } from "./policy.ts";

const LATE_ANSWER_US = 900_000;
const STOP_EVERY_US = 500_000;

export interface Victim {
  readonly client: Digest;
  readonly endpoint: number;
}

export function includes(peers: number, member: number): boolean {
  return ((peers >> member) & 1) === 1;
}

function matches({ peers, group }: Rule, { to, message }: Outgoing): boolean {
  return includes(peers, to) && (group === "all" || (GROUPS[group] as readonly MessageType[]).includes(message.type));
}

export class Liar implements Attacker {
  /** How many messages a rule has dropped, delayed or replaced. */
  alteredMessages = 0;
  ignoredRequests = 0;
  readonly #world: FaultFreeWorld;
  readonly #machine: Machine;
  readonly #policy: Policy;
  /** The first message of each type that it sent. */
  readonly #old = new Map<MessageType, Message>();
  readonly #nextUs = new Map<Noise | "STOP", number>();
  #begun = false;
  #junk = 0;

  constructor(world: FaultFreeWorld, id: number, policy: Policy) {
    this.#world = world;
    this.#machine = world.machines[id] as Machine;
    this.#policy = policy;
    world.corrupt(id, () => this);
  }

  begin({ client, endpoint }: Victim): void {
    const { answers, ignores, emptyEveryMs } = this.#policy;
    const machine = this.#machine;
    this.#begun = true;
    if (emptyEveryMs > 0) machine.wakeAfterMs = emptyEveryMs;
    if (answers === "unreachable") {
      const paths = [[endpoint, machine.number] as const, [machine.number, endpoint] as const];
      this.#world.network.block(paths, 1_000);
    }
    const queue = machine.replica?.core.queue;
    if (!queue || ignores === "none") return;
    const add = queue.add.bind(queue);
    queue.add = (request, ...rest) => {
      const ignored = request.client === client && (ignores === "all" || request.sequence % 3 === 0);
      if (ignored) this.ignoredRequests++;
      return !ignored && add(request, ...rest);
    };
  }

  observe(): void {}

  rewrite(outgoing: Outgoing): readonly Outgoing[] {
    const { to, message } = outgoing;
    if (!this.#old.has(message.type)) this.#old.set(message.type, structuredClone(message));
    const rule = this.#begun ? this.#policy.rules.find((each) => matches(each, outgoing)) : undefined;
    if (!rule || !this.#world.scheduler.random.chance(rule.share)) return [outgoing];
    this.alteredMessages++;
    const delayed = { to, message, delayUs: rule.delayMs * 1_000 };
    if (rule.action === "delay") return [delayed];
    if (rule.action === "repeat") return [outgoing, delayed];
    if (rule.action === "old") return [{ to, message: this.#old.get(message.type) ?? message }];
    return rule.action === "junk" ? [{ to, message: this.#junkOf("PROPOSE", 10_000) }] : [];
  }

  idle(nowUs: number): readonly Outgoing[] {
    if (!this.#begun) return [];
    const isDue = (what: Noise | "STOP", everyUs: number): boolean => {
      if (nowUs < (this.#nextUs.get(what) ?? 0)) return false;
      this.#nextUs.set(what, nowUs + everyUs);
      return true;
    };
    const others = this.#world.machines.map(({ self }) => self).filter((id) => id !== this.#machine.self);
    const sent: Outgoing[] = [];
    for (const noise of this.#policy.noise) {
      if (!isDue(noise, noise.everyMs * 1_000)) continue;
      const message = this.#junkOf(noise.type, noise.bytes);
      for (const to of others) if (includes(noise.peers, to)) sent.push({ to, message });
    }
    const core = this.#machine.replica?.core;
    if (this.#policy.asksForChange && core && core.leader !== this.#machine.self && isDue("STOP", STOP_EVERY_US)) {
      for (const to of others)
        sent.push({ to, message: { type: "STOP", view: 0, regency: core.regency + 1, named: [] } });
    }
    return sent;
  }

  answer(answer: Answer): readonly Answer[] {
    const answers = this.#begun ? this.#policy.answers : "all";
    if (answers === "late") return [{ ...answer, delayUs: LATE_ANSWER_US }];
    return answers === "none" ? [] : [answer];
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
