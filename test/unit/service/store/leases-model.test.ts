// Tier: slow-unit
/** Random batches with leases, compared with a simple reference model (docs/internals/store.md, "Leases"). */

import { expect, test } from "vitest";
import { type Digest, utf8 } from "../../../../protocol/base/bytes.ts";
import type { ExecutionContext, OrderedBatch, Service, ServiceState } from "../../../../server/service/contract.ts";
import { LeasedStore } from "../../../../server/service/store/leased-store.ts";
import { Leases } from "../../../../server/service/store/leases.ts";
import { type Random, seeded } from "../../../simulation/random.ts";
import { ALICE, Bench, BOB, dump, request } from "../fixtures.ts";
import { BY_RIGHTS, id, idOf, LeaseBench, NewestStore } from "./lease-bench.ts";

const NAMES = ["a", "b", "c", "d", "e", "f"];
const KEYS = ["1", "2", "3", "4", "5", "6", "7", "8"];
const CLIENTS = [ALICE, BOB];
/** Typical intervals between batches, jumps, and a one-hour stall. */
const PASSED_MS = [0, 1, 250, 999, 1_000, 1_001, 5_000, 3_600_000];

interface Modelled {
  readonly name: string;
  readonly client: Digest;
  readonly seconds: number;
  endMs: number;
}

/** Plain lists with linear search. */
class Model {
  leases: Modelled[] = [];
  keys = new Map<string, string>();
  clockMs = 0;
  /** The expired leases, in order. */
  readonly ended: string[] = [];

  begin(passedMs: number): void {
    if (this.leases.length > 0) this.clockMs += Math.min(1_000, passedMs);
  }

  find(name: string): Modelled | undefined {
    return this.leases.find((lease) => lease.name === name);
  }

  grant(name: string, seconds: number, client: Digest): boolean {
    if (this.find(name)) return false;
    this.leases.push({ name, client, seconds, endMs: this.clockMs + seconds * 1_000 });
    return true;
  }

  keep(names: readonly string[], client: Digest): readonly number[] | null {
    if (names.some((name) => (this.find(name)?.client ?? client) !== client)) return null;
    for (const { lease } of names.map((name) => ({ lease: this.find(name) }))) {
      if (lease) lease.endMs = this.clockMs + lease.seconds * 1_000;
    }
    return names.map((name) => this.find(name)?.seconds ?? 0);
  }

  end(name: string): void {
    this.leases = this.leases.filter((lease) => lease.name !== name);
    for (const key of KEYS) if (this.keys.get(key) === name) this.keys.delete(key);
  }

  endBatch(): void {
    const due = this.leases.filter(({ endMs }) => endMs <= this.clockMs);
    due.sort((a, b) => a.endMs - b.endMs || (a.name < b.name ? -1 : 1));
    for (const { name } of due) {
      this.ended.push(name);
      this.end(name);
    }
  }
}

/** Runs one random command on both the bench and the model. */
function step(bench: LeaseBench, model: Model, random: Random): void {
  const name = random.pick(NAMES);
  const client = random.pick(CLIENTS);
  const owner = model.find(name)?.client;
  const roll = random.next();
  if (roll < 0.3) {
    const seconds = 5 + random.below(10);
    const granted = bench.grant(name, seconds, client).type === "leaseGranted";
    expect(granted).toBe(model.grant(name, seconds, client));
  } else if (roll < 0.5) {
    const names = [name, random.pick(NAMES)];
    const result = bench.run({ type: "keepLeases", ids: names.map(idOf) }, client);
    expect(result.type === "leasesKept" ? result.seconds : null).toEqual(model.keep(names, client));
  } else if (roll < 0.6) {
    const revoked = bench.revoke(name, client).type === "leaseRevoked";
    expect(revoked).toBe(owner === client);
    if (revoked) model.end(name);
  } else if (roll < 0.9) {
    const key = random.pick(KEYS);
    const refused = bench.leases.refusal(id(name), { client, allRights: false }) !== null;
    expect(refused).toBe(owner !== client);
    const lease = refused ? "" : name;
    bench.put(key, lease);
    model.keys.set(key, lease);
  } else {
    const key = random.pick(KEYS);
    if (model.keys.delete(key)) bench.store.commit([{ key, value: null, lease: "" }]);
  }
}

test("leases, their keys and their TTLs match a reference model under random commands and restarts", () => {
  for (let seed = 0; seed < 40; seed++) {
    const random = seeded(seed);
    const bench = new LeaseBench();
    const model = new Model();
    for (let batch = 0; batch < 60; batch++) {
      if (random.next() < 0.1) bench.restart();
      const passedMs = random.pick(PASSED_MS);
      model.begin(passedMs);
      bench.batch(passedMs, () => {
        for (let count = random.below(4); count > 0; count--) step(bench, model, random);
      });
      model.endBatch();
      const left = model.leases.map(({ name, endMs }) => `${name} ${endMs - model.clockMs}`).sort();
      const shown = NAMES.filter((name) => model.find(name));
      bench.allRights = true;
      expect(shown.map((name) => `${name} ${bench.show(name).lease.leftMs}`)).toEqual(left);
      bench.allRights = false;
      expect(bench.state.entries.size).toBe(left.length + Math.sign(bench.state.entries.size));
      expect(bench.keys()).toEqual([...model.keys.keys()].sort());
      const firstMs = Math.min(...model.leases.map(({ endMs }) => endMs)) - model.clockMs;
      expect(bench.leases.wakeMs).toBe(left.length === 0 ? null : bench.nowMs + Math.min(1_000, firstMs));
    }
  }
});

/** Leases as a standalone service. A command is the name of a lease, which is granted for five seconds or renewed. */
class LeaseService implements Service {
  readonly #leases: Leases;
  #loaded = false;
  constructor(state: ServiceState) {
    this.#leases = new Leases(state, new LeasedStore(new NewestStore()), () => 2, { access: BY_RIGHTS });
  }
  load(name: string, value: Uint8Array): void {
    this.#leases.load(name, value);
  }
  beginBatch(batch: OrderedBatch): void {
    if (!this.#loaded) this.#leases.loaded();
    this.#loaded = true;
    this.#leases.beginBatch(batch);
  }
  execute(name: Uint8Array, context: ExecutionContext): Uint8Array {
    const granted = this.#leases.grant({ type: "grantLease", id: name, seconds: 5 }, context.client);
    const kept = this.#leases.keep({ type: "keepLeases", ids: [name] }, context);
    return utf8(`${granted.type},${kept.type}`);
  }
  endBatch(): void {
    this.#leases.endBatch();
  }
  query(): null {
    return null;
  }
  get wakeMs(): number | null {
    return this.#leases.wakeMs;
  }
}

test("stored leases and their expiry timers do not depend on when a replica flushes or restarts", () => {
  const run = (cut: Random, group: number, restart: number): string[] => {
    const bench = new Bench({ service: (state) => new LeaseService(state) });
    const random = seeded(7);
    const wakes: (number | null)[] = [];
    let timestampMs = 1_000_000;
    for (let batch = 0; batch < 200; batch++) {
      timestampMs += random.pick(PASSED_MS);
      const sequence = batch + 1;
      const commands = [idOf(random.pick(NAMES))];
      bench.batch(random.next() < 0.5 ? [request({ sequence, commands })] : [], timestampMs);
      if (cut.next() < group) bench.write();
      if (cut.next() < restart) bench.restart();
      wakes.push(bench.executor.wakeMs);
    }
    bench.write();
    return [...dump(bench.store), wakes.join()];
  };
  const whole = run(seeded(1), 0, 0);
  expect(whole.filter((line) => line.startsWith("6b6f")).length).toBeGreaterThan(2);
  for (let seed = 0; seed < 5; seed++) {
    expect(run(seeded(seed), 0.3, 0)).toEqual(whole);
    expect(run(seeded(seed), 0.3, 0.2)).toEqual(whole);
  }
});
