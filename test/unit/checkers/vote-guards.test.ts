/** The vote checker names the model's rule that a replica breaks, also when it never contradicts itself. */
import { expect, test } from "vitest";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { CoreRecord, Effect, Input } from "../../../server/consensus/state/contract.ts";
import type { Booted } from "../../simulation/checkers/events.ts";
import { VotesChecker } from "../../simulation/checkers/votes.ts";
import { coreView } from "../../simulation/core-replica.ts";
import { fastCrypto } from "../../simulation/fast-crypto.ts";
import { digestOf } from "./fixture.ts";

const view = coreView(4);
const digest = digestOf(1);
const signature = new Uint8Array(64);
const TICK: Input = { type: "tick", nowUs: 0, wallMs: 0 };

const batchOf = (instance: number) => encodeBatch({ instance, timestampMs: 1, requests: [] });
const certificate = (instance: number) => ({ view: 0, regency: 0, instance, digest, votes: [] });
const write = (instance: number, regency = 0): Message => ({
  type: "WRITE",
  view: 0,
  regency,
  instance,
  digest,
  signature,
});
const accept = (instance: number): Message => ({ type: "ACCEPT", view: 0, regency: 0, instance, digest });
const stop = (regency: number): Message => ({ type: "STOP", view: 0, regency, named: [] });
const propose = (instance: number, regency = 0): Message => ({
  type: "PROPOSE",
  view: 0,
  regency,
  instance,
  batch: batchOf(instance),
  envelopes: [],
});

function sync(instance: number, members = 3, newest = instance): Message {
  const stopData = Array.from({ length: members }, (_, replica) => ({
    replica,
    record: certificate(newest),
    signature,
  }));
  return { type: "SYNC", view: 0, regency: 1, stopData, batch: batchOf(instance), envelopes: [] };
}

function offer(wanted: number, accepted: number): Extract<Message, { type: "OFFER" }> {
  const nothing = { yourWrite: null, logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  return { type: "OFFER", view: 0, regency: 0, wanted, decided: 0, newest: certificate(accepted), ...nothing };
}

/** A replica that starts with four executed instances. */
class Replica {
  readonly #checker = new VotesChecker(fastCrypto);
  readonly #id: number;

  constructor(id = 1) {
    this.#id = id;
    this.boot({});
  }

  boot(at: Partial<Booted>): this {
    this.#checker.booted({
      replica: this.#id,
      view,
      regency: 0,
      executed: 4,
      newest: 4,
      forgotten: false,
      cleanStop: false,
      ...at,
    });
    return this;
  }

  loseDisk(answers = 2): this {
    this.boot({ executed: 0, newest: 0, forgotten: true });
    for (let from = 2; from < 2 + answers; from++) this.step({ type: "message", from, message: offer(0, 4) });
    return this;
  }

  step(input: Input, effects: readonly Effect[] = [], answersReads = false): this {
    this.#checker.stepped({ replica: this.#id, input, effects, answersReads: () => answersReads });
    return this;
  }

  journal(record: CoreRecord): this {
    return this.step(TICK, [{ type: "journal", ticket: 1, records: [record] }]).step({ type: "journaled", ticket: 1 });
  }

  journalAccept(instance: number): this {
    const record = { view: 0, regency: 0, instance, digest, batchDigest: digest, batch: batchOf(instance) };
    return this.journal({ type: "instance", ...record, certificate: certificate(instance) });
  }

  request(regency: number): this {
    return this.journal({ type: "wanted", view: 0, regency }).send(stop(regency));
  }

  install(regency: number): this {
    return this.step(TICK, [{ type: "regency", regency, leader: 1 }]).journal({ type: "regency", view: 0, regency });
  }

  execute(instance: number): this {
    return this.step({ type: "executed", instance, tookUs: 0, timestampMs: 0, costs: new Map() });
  }

  recover(): this {
    return this.step(TICK, [{ type: "remembered" }]);
  }

  send(message: Message): this {
    this.#checker.voted({ replica: this.#id, message });
    return this;
  }
}

test.each<[string, (replica: Replica) => Replica]>([
  ["JOURNAL_ACCEPT", (r) => r.send(accept(5))],
  ["JOURNAL_DECISION", (r) => r.send(write(6))],
  ["JOURNAL_REGENCY", (r) => r.send(write(5, 1))],
  ["JOURNAL_STOP", (r) => r.send(stop(1))],
  ["BOUNDED_STOP", (r) => r.request(5)],
  ["EARLY_AFTER_ACCEPT", (r) => r.journalAccept(5).send(propose(6))],
  ["OWN_TURN", (r) => r.send(propose(5))],
  ["ABSTAIN", () => new Replica(0).send(propose(5)).boot({}).send(write(5))],
  ["ERASE_CLEAN_STOP", (r) => r.boot({ cleanStop: true }).send(write(5))],
  ["ONE_SYNC", (r) => r.install(1).boot({ regency: 1 }).send(sync(5))],
  ["ONE_SYNC", (r) => r.loseDisk().install(1).recover().send(sync(5))],
  ["ENOUGH_STOPDATA", (r) => r.install(1).send(sync(5, 2))],
  ["NEWEST_INSTANCE", (r) => r.install(1).send(sync(4, 3, 5))],
  ["ABOVE_SYNC", (r) => r.install(1).send(sync(5)).send(write(4, 1))],
  ["PASSIVE", (r) => r.loseDisk().send(write(1))],
  ["PASSIVE", (r) => r.loseDisk().send(offer(0, 4))],
  ["PASSIVE", (r) => r.loseDisk().step(TICK, [], true)],
  ["ENOUGH_ANSWERS", (r) => r.loseDisk(1).recover()],
  ["EXECUTED", (r) => r.execute(5).loseDisk().execute(4).recover()],
  ["REGENCY_FLOOR", (r) => r.install(1).send(write(5, 1)).loseDisk().execute(6).recover()],
  ["CLAIM", (r) => r.request(1).loseDisk().recover().send(offer(0, 4))],
  ["NEWER_RECORD", (r) => r.journalAccept(5).send(accept(5)).send(offer(0, 4))],
  ["REPLAY_FIRST", (r) => r.execute(5).boot({}).step(TICK, [], true)],
])("reports a replica that breaks the rule %s (case %#)", (rule, play) => {
  expect(() => play(new Replica())).toThrow(`the rule ${rule}`);
});

test("accepts a replica that votes, proposes early, changes the leader, loses its disk and recovers", () => {
  const replica = new Replica(0).send(propose(5)).send(write(5)).journalAccept(5).send(accept(5)).send(propose(6));
  replica.request(1).install(1).send(sync(5)).loseDisk().install(1).execute(6).recover();
  expect(() => replica.send(offer(5, 6)).step(TICK, [], true)).not.toThrow();
});
