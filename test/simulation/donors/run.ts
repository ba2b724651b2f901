/**
 * One run of the search for lying donors. A replica falls behind, and recovers while up to f members lie to it. With
 * the key-value store, a backup is then saved from the same members, and a file that the liars made is verified. A run
 * fails on divergence, an exit, excessive work, or blame of a correct member.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { verifiedText } from "../../../cli/snapshot/text.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { encode } from "../../../protocol/base/codec.ts";
import { clusterFileText } from "../../../protocol/membership/cluster.ts";
import { encodeMessage, imageHeaderSchema, type MessageOf } from "../../../protocol/ordering/messages.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import { SnapshotWriter } from "../../../server/snapshot/file.ts";
import { type SnapshotSummary, verifySnapshot } from "../../../server/snapshot/verify.ts";
import { Stall, Violation } from "../contract.ts";
import { type Failure, failureOf } from "../failures.ts";
import type { Machine } from "../machine.ts";
import { type Random, seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { simulateSave } from "./backup.ts";
import { FORGERIES, Forger } from "./forger.ts";
import { Liars, type Lies, TRIAL_LIES } from "./liars.ts";
import { slotService, storeProgram } from "./programs.ts";

const PERIOD = 20;
const RECOVERY_SECONDS = 300;
const SESSIONS = 24;

export interface Plan extends Lies {
  readonly n: number;
  readonly snapshotted: boolean;
  /** Whether programs go on writing during the recovery and the backup. */
  readonly writes: boolean;
  /** Whether recovery and backup can get a common checkpoint. Otherwise they mostly confirm by executing the log. */
  readonly common: boolean;
}

export interface Outcome {
  readonly failure: Failure | null;
  /** The situations that the run has reached. */
  readonly story: readonly string[];
}

function drawPlan(random: Random): Plan {
  const n = random.chance(0.25) ? 7 : 4;
  const first = 1 + random.below(2);
  const trial = random.chance(0.3) ? random.pick(TRIAL_LIES) : null;
  // In a trial, only a liar that is not the donor is asked for the batch.
  const forges = random.chance(trial ? 0.6 : 0.85);
  const forgery = random.chance(0.6) ? "worst" : random.pick(FORGERIES);
  return {
    n,
    liars: n === 4 ? [first] : [first, 3 + random.below(3)],
    snapshotted: random.chance(0.2),
    writes: random.chance(0.5),
    common: random.chance(0.3),
    forgery: forges ? forgery : null,
    trial,
  };
}

export class DonorsRun {
  readonly #random: Random;
  readonly #plan: Plan;
  readonly #world: FaultFreeWorld;
  readonly #victim: Machine;
  readonly #correct: readonly Machine[];
  readonly #forger: Forger;
  readonly #liars: Liars;
  readonly #story = new Set<string>();
  readonly #sessions: Kv<string>[] = [];
  readonly #call: () => Promise<unknown>;
  /** The donors whose checkpoints have exhausted the victim's heap, and in which process. */
  readonly #aborts = new Map<number, unknown>();
  #executors = 0;
  /** The true log after the first false checkpoint, which the liars keep for a file of their own. */
  #keptLog: MessageOf<"HISTORY"> | null = null;

  constructor(seed: number, fixed: Partial<Plan> = {}, listener?: (line: string) => void) {
    const random = seeded(seed);
    const plan = { ...drawPlan(random), ...fixed };
    const { n, liars, snapshotted } = plan;
    const mirrored = !snapshotted && random.chance(0.3) ? ["key/"] : undefined;
    const world = new FaultFreeWorld({
      seed,
      n,
      f: (n - 1) / 3,
      checkpointPeriod: PERIOD,
      mirrored,
      ...(listener && { listener }),
    });
    this.#random = random;
    this.#plan = plan;
    this.#world = world;
    this.#victim = world.machines[n - 1] as Machine;
    if (plan.common) this.#victim.rendezvousBytesMin = 0;
    this.#correct = world.machines.filter(({ self }) => !liars.includes(self));
    this.#forger = new Forger(world, snapshotted ? slotService : kvService, random);
    this.#liars = new Liars({
      world,
      lies: plan,
      forger: this.#forger,
      random,
      note: (event) => this.#story.add(event),
    });
    this.#call = snapshotted ? () => this.#put() : storeProgram(random, () => this.#connect());
    this.#story.add(`n=${n}, ${snapshotted ? "a snapshotted service" : "the store"}`);
    world.onBlamed = (member, code) => this.#fail("blame", `the correct member ${member} is blamed for ${code}`);
    for (const machine of world.machines) {
      machine.wrapService = (given) => (state, level) => {
        if (machine === this.#victim) this.#onExecutor();
        return (snapshotted ? slotService : given)(state, level);
      };
    }
  }

  async judge(): Promise<Outcome> {
    const folder = mkdtempSync(join(tmpdir(), "quorate-donors-"));
    try {
      await this.#world.play(2 * RECOVERY_SECONDS, () => this.#recover());
      await this.#world.compareStates(this.#correct);
      if (!this.#plan.snapshotted) {
        await this.#verifyForgedFile(join(folder, "forged"));
        await this.#backUp(join(folder, "saved"));
      }
      return { failure: null, story: [...this.#story] };
    } catch (error) {
      return { failure: failureOf(error), story: [...this.#story] };
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  #fail(promise: string, text: string): void {
    this.#world.scheduler.fail(new Violation(promise, text));
  }

  /** Often a new process, because the SDK would otherwise reuse its leases without asking the store. */
  async #connect(): Promise<Kv<string>> {
    const sessions = this.#sessions;
    const isNew =
      sessions.length === 0 ||
      (this.#world.decided > 2 * PERIOD && sessions.length < SESSIONS && this.#random.chance(0.3));
    if (isNew) sessions.push(await this.#world.connect(this.#random.pick(["a", "a", "a", "b"]), sessions.length % 8));
    return sessions.at(-1) as Kv<string>;
  }

  #put(): Promise<unknown> {
    return this.#sessions[0]?.put("k", "v") ?? this.#connect();
  }

  #onExecutor(): void {
    const { n, liars, forgery } = this.#plan;
    // Each attempt may load once for each member, and the last one is with a correct donor.
    if (++this.#executors > (liars.length + 2) * (n + 1))
      this.#fail("work", `${this.#executors} loads in one recovery`);
    const victim = this.#victim;
    const donor = victim.host?.stage.type === "transfer" ? victim.host.stage.transfer.progress.donor : null;
    if (forgery !== "bloated" || donor === null || !liars.includes(donor) || this.#world.options.seed % 2 === 0) return;
    if (this.#aborts.get(donor) === victim.host) return;
    if (this.#aborts.has(donor)) this.#fail("exit", `donor ${donor} has exhausted the heap twice`);
    this.#aborts.set(donor, victim.host);
    this.#story.add("an exhausted heap");
    this.#world.scheduler.after(0, () => victim.crash({ keep: "none", linger: true }));
    this.#world.scheduler.after(SECOND_US, () => victim.start());
  }

  #sleep(seconds: number): Promise<void> {
    return this.#world.scheduler.sleep(seconds * SECOND_US);
  }

  /** Returns a function that ends the writes. */
  #keepWriting(): () => Promise<void> {
    let writing = this.#plan.writes;
    const writes = (async () => {
      while (writing) await this.#put().then(() => this.#sleep(0.3));
    })().catch((error) => this.#world.scheduler.fail(error));
    return () => {
      writing = false;
      return writes;
    };
  }

  async #recover(): Promise<void> {
    const [world, victim, liars] = [this.#world, this.#victim, this.#liars];
    await this.#put();
    victim.stop(0);
    for (const end = 2.5 * PERIOD + this.#random.below(PERIOD); world.decided < end;) await this.#call();
    await this.#sleep(0.1);
    for (const self of this.#plan.liars) {
      world.corrupt(self, () => ({
        observe() {},
        idle: () => [],
        rewrite: ({ to, message }) =>
          [liars.rewrite(self, to, message)].flatMap((message) => (message ? [{ to, message }] : [])),
      }));
    }
    const finishWrites = this.#plan.trial ? await this.#forceTrial() : this.#keepWriting();
    const target = world.decided;
    const executorsBefore = this.#executors;
    victim.start();
    for (let left = 5 * RECOVERY_SECONDS; (victim.replica?.executedInstance ?? 0) < target; left--) {
      if (left === 0) throw new Stall(`no recovery: ${world.standing(victim)}`);
      await this.#sleep(0.2);
    }
    // One for the old state, one that reads only the level, and one for the new state.
    if (this.#executors - executorsBefore === 3) this.#story.add("confirmed before it was loaded");
    if (victim.storage?.state.note("settled")) this.#story.add("confirmed by a trial");
    if (victim.storage?.state.get("\u00ffhidden")) this.#fail("state", "an entry that no root covers was installed");
    liars.withheld = null;
    await finishWrites();
    for (let left = 10; left > 0; left--) await this.#call();
    do await this.#sleep(1);
    while (!this.#correct.every(({ storage }) => storage?.state.applied.instance === world.decided));
    const [first] = liars.forged.values();
    const range = first && { from: first.header.instance + 1, to: world.decided - 1 };
    this.#keptLog = (range && (await world.machines[0]?.replica?.snapshotSource.history(range))) ?? null;
  }

  /** Lets one correct member alone decide the last batch, and compute a root after it (decision 021). */
  async #forceTrial(): Promise<() => Promise<unknown>> {
    const instance = this.#world.decided + 1;
    const ahead = this.#correct.at(-2) as Machine;
    this.#liars.withheld = { instance, to: ahead.self };
    // The call may time out while the cluster waits for the victim.
    const call = this.#call().catch(() => {});
    await this.#sleep(0.5);
    // Any member can ask for these checkpoints.
    ahead.replica?.archive.requestRoot(instance);
    if (this.#plan.forgery === null) this.#correct[0]?.replica?.archive.requestRoot(instance - 1);
    await this.#sleep(0.2);
    return () => call;
  }

  #requireTrue(summary: SnapshotSummary): void {
    if (summary.root !== this.#forger.trueImage(summary.instance).root)
      throw new Violation("snapshot", `a file with a false state at instance ${summary.instance} verifies`);
    const accuses = verifiedText("", summary, { known: null, valid: true }).includes("faulty");
    if (accuses && summary.contradictedBy.some(({ replica }) => !this.#plan.liars.includes(replica)))
      throw new Violation("blame", "verifying a snapshot accuses a correct member");
  }

  /**
   * The liars' checkpoint, the true log, and roots as correct members sign them. It must be refused, or end in the true
   * state.
   */
  async #verifyForgedFile(file: string): Promise<void> {
    const [first] = this.#liars.forged;
    if (!first || !this.#keptLog) return;
    const [compared, { header, root, manifest, chunks }] = first;
    const { crypto, file: clusterFile } = this.#world;
    const writer = await SnapshotWriter.create(file);
    await writer.add("cluster", utf8(clusterFileText(clusterFile)));
    await writer.add("header", encode(imageHeaderSchema, header));
    await writer.add("manifest", manifest);
    for (const chunk of chunks) await writer.add("chunk", chunk);
    await writer.add("history", encodeMessage(this.#keptLog));
    const signed = (replica: number, instance: number, digest = this.#forger.trueImage(instance).root) => ({
      replica,
      ...this.#liars.sign(replica, instance, digest),
    });
    const own = this.#plan.liars.map((liar) => signed(liar, header.instance, root));
    await writer.addRoots([...own, signed(0, compared), signed(this.#victim.self, header.instance)]);
    await writer.finish();
    const verified = await verifySnapshot({ file, crypto, clusterFile, scratchParent: dirname(file) }).catch((error) =>
      ["SNAPSHOT_INVALID", "LEVEL_UNKNOWN"].includes(error.code) ? null : Promise.reject(error),
    );
    this.#story.add(`a forged file is ${verified ? "true at its end" : "refused"}`);
    await verified?.state.close();
    if (verified) this.#requireTrue(verified.summary);
  }

  async #backUp(path: string): Promise<void> {
    const { liars } = this.#plan;
    const acknowledged = this.#world.decided;
    this.#keepWriting();
    const { summary, troubles } = await simulateSave(this.#world, {
      path,
      orderBatch: () => this.#put(),
      rewrite: (member, message) => (liars.includes(member) ? this.#liars.rewrite(member, null, message) : message),
      delayUs: (member) => 20_000 + 100_000 * member,
      staggered: !this.#plan.common,
      troublesMax: liars.length * (liars.length + 2),
    });
    const isDisputed = (line: string): boolean => line === "warning: disputed";
    this.#requireTrue(summary);
    if (troubles.some(isDisputed)) this.#story.add("a backup that a liar has disputed");
    // A liar can always sign a different root, and the backup is then disputed unless a quorum has signed its own.
    const isExcused = (line: string): boolean => liars.length > 0 && isDisputed(line);
    if (summary.instance < acknowledged || troubles.some((line) => line.startsWith("warning") && !isExcused(line)))
      throw new Violation(
        "snapshot",
        `a backup after instance ${acknowledged} ends at ${summary.instance}: ${troubles}`,
      );
    this.#story.add(
      `a backup ${summary.checkpoint < summary.instance ? "with" : "without"} a log${troubles.length > 0 ? ", after a failed plan" : ""}`,
    );
  }
}
