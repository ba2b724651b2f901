/**
 * Sends inputs at their boundaries to a simulated cluster with one faulty member, through checkpoints, restarts, a
 * state transfer, view changes and clock jumps. No correct replica may halt or diverge, the SDK may throw only its own
 * errors, the audit must replay the log, and afterwards the cluster must serve writes.
 */
import { strictEqual } from "node:assert";
import type { Kv } from "../../client/kv/kv.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { Administrator, addressAt } from "../simulation/administration.ts";
import type { SimulatedClient } from "../simulation/client.ts";
import { Stall } from "../simulation/contract.ts";
import { identityOf } from "../simulation/crypto.ts";
import type { Machine } from "../simulation/machine.ts";
import { type Random, seeded } from "../simulation/random.ts";
import { FaultFreeWorld, SECOND_US } from "../simulation/service/fault-free-world.ts";
import type { AttackerParts } from "../simulation/world.ts";
import { Audit } from "./audit.ts";
import { atBoundaries, encodable } from "./boundaries.ts";
import { FaultyMember } from "./faulty-member.ts";
import { forgeImage } from "./forged-image.ts";
import { Inputs } from "./inputs.ts";
import { RawClients } from "./raw-clients.ts";

const STEPS = 160;
const STEP_US = 40_000;
const RECOVERY_US = 180 * SECOND_US;
const JUMPS_MS = [6_000, 31_000, 3_600_000, 31 * 86_400_000];
/** Client 0 is the correct one. */
const FOUNDERS = [1, 2, 3].map((number) => identityOf(`client ${number}`));
const GRANTED = [4, 5].map((number) => identityOf(`client ${number}`));

const CALLS: readonly ((kv: Kv<string>) => Promise<unknown>)[] = [
  (kv) => kv.put("a/sdk", "v"),
  (kv) => kv.get("a/sdk"),
  (kv) => kv.page({ prefix: "a/sdk" }),
  (kv) => kv.history("a/sdk").next(),
  (kv) => kv.receipt({ key: "a/sdk" }),
  async (kv) => {
    const watch = kv.watch({ key: "a/sdk" });
    await watch.next().finally(() => watch.return());
  },
];

/** Returns how often each event happened. `listener` gets the trace. */
export async function fuzzCluster(
  seed: number,
  listener?: (line: string) => void,
): Promise<ReadonlyMap<string, number>> {
  const random = seeded(seed);
  const world = new FaultFreeWorld({
    seed,
    clients: 1 + FOUNDERS.length,
    rights: true,
    checkpointPeriod: 16,
    mirrored: ["a"],
    rotation: random.chance(0.15) ? 8 : 0,
    ...(random.chance(0.5) ? { clientLimits: { sessionsMax: 3, formerClientsMax: 3 } } : {}),
    ...(listener ? { listener } : {}),
  });
  await new Run(world, random).play();
  return world.trace.counts;
}

class Run {
  readonly #world: FaultFreeWorld;
  readonly #random: Random;
  readonly #level: number;
  readonly #known = { revision: 0, modRevision: () => 0, leases: [] };
  readonly #inputs: Inputs;
  readonly #clients: RawClients;
  readonly #administrator: Administrator;
  readonly #audit: Audit;
  readonly #faulty: FaultyMember;
  readonly #correct: readonly Machine[];
  readonly #user: SimulatedClient;

  constructor(world: FaultFreeWorld, random: Random) {
    const { crypto, cluster, machines, scheduler } = world;
    this.#world = world;
    this.#random = random;
    this.#level = random.chance(0.7) ? LEVEL_NEWEST : random.below(LEVEL_NEWEST);
    for (const machine of machines) machine.foundingUpgrades = machine.foundingUpgrades.slice(0, this.#level);
    const administrator = identityOf("administrator");
    this.#inputs = new Inputs(random, this.#known, {
      crypto,
      cluster: cluster.id,
      administrator,
      founders: FOUNDERS,
      granted: GRANTED,
    });
    const faulty = random.pick([0, 0, 1, 3]);
    this.#clients = new RawClients(world, [...FOUNDERS, ...GRANTED, identityOf(`replica ${faulty}`)]);
    this.#administrator = new Administrator(world);
    this.#audit = new Audit(world);
    world.corrupt(
      faulty,
      (parts) =>
        new FaultyMember({ world, clients: this.#clients, request: () => this.#requestOfMember(parts), ...parts }),
    );
    this.#faulty = machines[faulty]?.attacker as FaultyMember;
    this.#correct = machines.filter(({ trusted }) => trusted);
    this.#user = world.clients[0] as SimulatedClient;
    world.effectWatchers.push(({ trusted, name }, effect) => {
      if (trusted && effect.type === "forgotten" && effect.reason === "older")
        scheduler.fail(new Error(`${name} reports a rollback that did not happen`));
    });
    world.onFailed = (machine, error) => (machine.trusted ? scheduler.fail(error) : machine.start());
  }

  async play(): Promise<void> {
    const world = this.#world;
    world.start();
    await this.#until("the founding", () => world.level === this.#level && this.#user.connected);
    for (const request of this.#inputs.partyNames(Math.floor(this.#user.clock.wallMs()))) this.#clients.send(request);
    this.#faulty.active = true;
    const lossStep = STEPS / 2 + this.#random.below(STEPS / 4);
    for (let step = 0; step < STEPS; step++) {
      this.#send();
      if (step === lossStep) this.#loseState();
      else this.#disturb();
      await world.run({ untilUs: world.nowUs + STEP_US });
      this.#audit.catchUp();
      for (const machine of world.machines) if (this.#random.chance(0.3)) machine.start();
    }
    this.#faulty.active = false;
    await this.#checkRecovery();
  }

  #request(): Request | null {
    const at = { level: this.#level, nowMs: Math.floor(this.#user.clock.wallMs()) };
    if (this.#random.chance(0.1)) return this.#inputs.statement(at.nowMs);
    return this.#inputs.request(this.#random.chance(0.25) ? { kind: "unordered", ...at } : at);
  }

  #requestOfMember({ self, identity }: AttackerParts): Request | null {
    if (this.#random.chance(0.7)) return this.#request();
    const { sequence } = this.#audit.replay.executor.spaceReports.of(self);
    this.#world.trace.counts.set("fuzz: executed space reports", sequence);
    return this.#inputs.spaceReport(identity, sequence);
  }

  #send(): void {
    const { scheduler, trace } = this.#world;
    this.#known.revision = this.#random.pick(this.#correct).executor?.revision ?? this.#known.revision;
    for (const request of [this.#request(), this.#request()]) if (request) this.#clients.send(request);
    const { kv } = this.#user;
    if (!kv) return;
    this.#random
      .pick(CALLS)(kv)
      .then(
        () => trace.count("fuzz: SDK calls"),
        (error: unknown) =>
          error instanceof QuorateError ? trace.count(`client: ${error.code}`) : scheduler.fail(error),
      );
  }

  #disturb(): void {
    const random = this.#random;
    if (random.chance(0.01)) random.pick(this.#correct).crash({ keep: () => random.chance(0.5), linger: true });
    if (random.chance(0.005)) random.pick(this.#correct).stop(0);
    if (random.chance(0.01)) this.#user.restart();
    if (random.chance(0.005)) this.#world.setClocksBack(-random.pick(JUMPS_MS));
    if (random.chance(0.008)) {
      const address = atBoundaries(random, addressAt(`h${random.below(100)}`), 0.2);
      encodable(() => this.#administrator.order({ type: "setAddress", id: random.below(4), address }));
    }
  }

  #loseState(): void {
    const machine = this.#random.pick(this.#correct);
    machine.crash({ keep: "all", linger: true });
    if (this.#random.chance(0.3)) machine.disk.lose();
    else machine.disk.loseState();
    const { replay, entries } = this.#audit;
    if (this.#random.chance(0.5)) this.#faulty.image = forgeImage(this.#world, replay.executor.applied, entries);
  }

  async #checkRecovery(): Promise<void> {
    const world = this.#world;
    world.onSample = () => {
      for (const machine of world.machines) machine.start();
      // The user belongs to no party, so a rule or a default quota may refuse its write.
      if (this.#level >= SINCE.rules && !this.#user.finished)
        this.#clients.send(this.#inputs.policyRemoval(Math.floor(this.#user.clock.wallMs())));
    };
    this.#user.write();
    // The faulty member may abstain because of its own forged votes. With a lost journal, that makes more than f
    // faults.
    const lacksQuorum = (): boolean => world.machines.filter(({ replica }) => replica?.core.state.forgotten).length > 1;
    await this.#until("a write", () => this.#user.finished || lacksQuorum());
    if (!this.#user.finished) return;
    await this.#until("convergence", () => world.converged(this.#correct));
    this.#audit.catchUp();
    const { applied, revision } = this.#audit.replay.executor;
    strictEqual(applied.instance, world.decided, "the last audited instance");
    // An audit always has the default limits.
    if (!world.options.clientLimits)
      strictEqual(revision, this.#correct[0]?.executor?.revision, "the audited revision");
    await world.compareStates(this.#correct);
  }

  async #until(what: string, done: () => boolean): Promise<void> {
    const world = this.#world;
    await world.run({ untilUs: world.nowUs + RECOVERY_US, done });
    if (!done())
      throw new Stall(
        `waiting for ${what} at level ${this.#level}: ${world.machines.map((each) => world.standing(each)).join("; ")}`,
      );
  }
}
