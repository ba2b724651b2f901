/**
 * One run of the search for backups under hard conditions: changes of members, members that lag, slow checkpoints, a
 * slow line, and several backups at once, with up to f members that lie. A run fails if a file lacks an acknowledged
 * write and counts as confirmed, or if no file appears.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Kv } from "../../../client/kv/kv.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { rootStatement } from "../../../protocol/ordering/image.ts";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import { Administrator, addressAt } from "../administration.ts";
import { Stall, Violation } from "../contract.ts";
import { identityOf } from "../crypto.ts";
import { failureOf } from "../failures.ts";
import { type Random, seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { type Saved, simulateSaves } from "./backup.ts";
import { Line } from "./line.ts";
import type { Outcome } from "./run.ts";

const LIES = ["an old state", "an old state", "silence", "trickling", "a later view", "a used-up limit"] as const;
const CHANGES = ["replace", "replace", "add", "move"] as const;
const LAG_US = 30 * SECOND_US;
/** Each of these values fills a chunk. */
const LARGE_BYTES = 300_000;

export interface Conditions {
  readonly n: number;
  readonly lie: (typeof LIES)[number] | null;
  /** Whether f correct members and the joiner miss the last writes. */
  readonly lags: boolean;
  readonly change: (typeof CHANGES)[number] | null;
  /** "unknown" is before the backup, but `kv` begins without that view. */
  readonly when: "before" | "unknown" | "during";
  /** In bytes per second. */
  readonly line: number | null;
  readonly checkpointSeconds: number;
  readonly backups: number;
  readonly writes: boolean;
  /** Whether the first requests for chunks get lost on the connection to the first donor. */
  readonly hangs: boolean;
}

function drawConditions(random: Random): Conditions {
  return {
    n: random.chance(0.2) ? 7 : 4,
    lie: random.chance(0.7) ? random.pick(LIES) : null,
    lags: random.chance(0.5),
    change: random.chance(0.6) ? random.pick(CHANGES) : null,
    when: random.pick(["before", "before", "unknown", "during", "during"]),
    line: random.chance(0.3) ? random.pick([8_000, 16_000, 62_500]) : null,
    checkpointSeconds: random.chance(0.2) ? random.pick([20, 60]) : 0,
    backups: random.pick([1, 1, 1, 2, 3]),
    writes: random.chance(0.4),
    hangs: random.chance(0.2),
  };
}

function describe({ lie, lags, change, when, line, checkpointSeconds, backups, hangs }: Conditions): string[] {
  const all = [
    lie && `liars with ${lie}`,
    lags && "members that lag",
    change && `a change of members (${change}, ${when})`,
    line !== null && "a slow line",
    checkpointSeconds > 0 && "slow checkpoints",
    hangs && "a connection that hangs",
    backups > 1 && "each other",
  ];
  return all.flatMap((each) => (each ? `backups beside ${each}` : []));
}

/** A true checkpoint from before the last writes. */
interface OldState {
  readonly offer: MessageOf<"OFFER">;
  readonly answers: readonly Message[];
}

export class BackupsRun {
  readonly #random: Random;
  readonly #conditions: Conditions;
  readonly #world: FaultFreeWorld;
  readonly #liars: readonly number[];
  readonly #lagging: readonly number[];
  readonly #story: string[];
  #kv: Kv<string> | null = null;
  #old: OldState | null = null;
  /** Each write adds a key. */
  #acknowledged = 0;
  #hasChanged = false;
  #firstDonor: { readonly member: number; readonly untilUs: number } | null = null;

  constructor(seed: number, fixed: Partial<Conditions> = {}, listener?: (line: string) => void) {
    this.#random = seeded(seed ^ 0x5a5a_5a5a);
    this.#conditions = { ...drawConditions(this.#random), ...fixed };
    const { n, lie, lags, change } = this.#conditions;
    const f = (n - 1) / 3;
    const joining = change === "replace" || change === "add" ? 1 : 0;
    this.#world = new FaultFreeWorld({ seed, n, f, joining, ...(listener && { listener }) });
    const ids = this.#world.machines.map(({ self }) => self);
    this.#liars = lie ? ids.slice(1, 1 + f) : [];
    this.#lagging = lags ? ids.slice(n - f) : [];
    this.#story = describe(this.#conditions);
  }

  async judge(): Promise<Outcome> {
    const folder = mkdtempSync(join(tmpdir(), "quorate-backups-"));
    try {
      await this.#world.play(600, () => this.#prepare());
      await this.#backUp(folder);
      return { failure: null, story: this.#story };
    } catch (error) {
      const isMissing = error instanceof QuorateError && error.code === "QUORUM_UNAVAILABLE";
      return { failure: failureOf(isMissing ? new Stall(`no backup: ${error}`) : error), story: this.#story };
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  async #write(bytes = 1): Promise<void> {
    await this.#kv?.put(`${this.#acknowledged}`, "v".repeat(bytes));
    this.#acknowledged++;
  }

  async #prepare(): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const { n, line, when, writes } = this.#conditions;
    this.#kv = await world.connect("writer", 0);
    for (let left = line ? 2 + random.below(8) : 0; left > 0; left--) await this.#write(LARGE_BYTES);
    await world.scheduler.sleep((3 * n + random.below(6)) * SECOND_US);
    this.#old = await this.#keepOldState();
    for (const { self } of world.machines.filter(({ self }) => !this.#lagging.includes(self)))
      for (const to of this.#lagging) world.network.clog(self, to, world.nowUs + LAG_US);
    for (let left = 1 + random.below(20); left > 0; left--) await this.#write();
    if (when !== "during") this.#change();
    await world.scheduler.sleep(random.pick([SECOND_US, SECOND_US, 3 * SECOND_US]));
    this.#slowDownCheckpoints();
    if (this.#conditions.lie === "a used-up limit") this.#useUpLimit();
    if (writes) this.#keepWriting().catch((error: unknown) => world.scheduler.fail(error));
  }

  async #keepWriting(): Promise<void> {
    for (;;) {
      await this.#write();
      await this.#world.scheduler.sleep(this.#random.pick([1, 10]) * SECOND_US);
    }
  }

  async #keepOldState(): Promise<OldState | null> {
    const source = this.#world.machines[1]?.replica?.snapshotSource;
    const offer = await source?.offer(0);
    const [header] = offer?.checkpoints ?? [];
    const own = offer?.roots.find(({ instance }) => instance === header?.instance);
    if (!source || !offer || !header || !own) return null;
    const chunks = Array.from({ length: header.chunks }, (_, index) => source.chunk(own, index));
    const answers = await Promise.all([source.manifest(own), ...chunks]);
    return { offer: { ...offer, checkpoints: [header], roots: [own] }, answers: answers.flatMap((one) => one ?? []) };
  }

  #change(): void {
    const { n, change } = this.#conditions;
    if (change === null || this.#hasChanged) return;
    this.#hasChanged = true;
    const administrator = new Administrator(this.#world);
    // The last member that neither lies nor lags.
    const id = (2 * (n - 1)) / 3;
    if (change === "move") administrator.order({ type: "setAddress", id, address: addressAt("elsewhere") });
    else administrator.order(change === "add" ? administrator.adding(n) : administrator.replacing(id, n));
  }

  #slowDownCheckpoints(): void {
    const { scheduler, machines } = this.#world;
    const delayUs = this.#conditions.checkpointSeconds * SECOND_US;
    for (const state of delayUs > 0 ? machines.flatMap(({ storage }) => storage?.state ?? []) : []) {
      const snapshot = state.snapshot.bind(state);
      state.snapshot = async () => {
        const real = await snapshot();
        return {
          ...real,
          async *chunks(range) {
            // Only the scan for a root begins at the empty name; that for a chunk begins at its first key.
            if (range.from === "") await scheduler.sleep(delayUs);
            yield* real.chunks(range);
          },
        };
      };
    }
  }

  /** The liars ask for a checkpoint whenever a member allows one. */
  #useUpLimit(): void {
    const world = this.#world;
    for (const { replica } of world.machines) replica?.archive.offer(replica.core.offerFacts, world.decided, 1);
    world.scheduler.after(SECOND_US, () => this.#useUpLimit());
  }

  #lie(liar: number, message: Message): Message | null {
    const { lie } = this.#conditions;
    if (lie === "an old state") return this.#asOld(liar, message);
    if (message.type !== "OFFER") return message;
    if (lie === "a later view") return { ...message, view: message.view + 1, decided: 1e9 };
    return lie === "a used-up limit" ? { ...message, checkpoints: [], roots: [] } : message;
  }

  #asOld(liar: number, message: Message): Message | null {
    const { crypto, cluster } = this.#world;
    if (!this.#old) return null;
    const { offer, answers } = this.#old;
    if (message.type === "MANIFEST") return answers[0] ?? null;
    if (message.type === "CHUNK") return answers[1 + message.index] ?? null;
    if (message.type !== "OFFER") return message;
    const sign = crypto.signer(identityOf(`replica ${liar}`).signSeed);
    // The view that `kv` is most likely to know.
    const view = this.#conditions.when === "unknown" ? 0 : message.view;
    const roots = offer.roots.map((own) => ({ ...own, signature: sign(rootStatement(cluster.id, { view, ...own })) }));
    return { ...offer, view, decided: 0, newest: null, roots };
  }

  #delayUs(member: number, { type }: Message, usualUs: number): number {
    const { lie, when } = this.#conditions;
    if (when === "during" && type !== "OFFER" && this.#random.chance(0.5)) this.#change();
    if (type === "MANIFEST") this.#firstDonor ??= { member, untilUs: this.#world.nowUs + LAG_US };
    const hangs = this.#conditions.hangs && type === "CHUNK" && member === this.#firstDonor?.member;
    if (hangs && this.#world.nowUs < (this.#firstDonor?.untilUs ?? 0)) return Number.POSITIVE_INFINITY;
    if (!this.#liars.includes(member)) return usualUs;
    if (type === "OFFER") return 1_000;
    if (lie === "silence") return Number.POSITIVE_INFINITY;
    return lie === "trickling" ? 10_000 * SECOND_US : 1_000;
  }

  async #backUp(folder: string): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const { n, when, backups, line: bytesPerSecond } = this.#conditions;
    const line = bytesPerSecond ? new Line(world.scheduler, bytesPerSecond * backups) : undefined;
    const delays = world.machines.map(() => random.pick([20_000, 20_000, 200_000, 1_200_000]));
    if (when === "during") world.scheduler.after(random.below(20 * SECOND_US), () => this.#change());
    const required: number[] = [];
    const saves = Array.from({ length: backups }, (_, at) => ({
      path: join(folder, `backup-${at}`),
      line,
      troublesMax: 2 * n,
      staggered: random.chance(0.2),
      startsAfterUs: at * random.below(20 * SECOND_US),
      ...(when === "unknown" && { chain: world.chain.upTo(0) }),
      onStart: () => {
        required[at] = this.#acknowledged;
      },
      orderBatch: async () => (await this.#kv?.delete("none", { timeoutMs: 5_000 }).catch(() => null)) !== null,
      rewrite: (member: number, message: Message) =>
        this.#liars.includes(member) ? this.#lie(member, message) : message,
      delayUs: (member: number, message: Message) => this.#delayUs(member, message, delays[member] ?? 0),
    }));
    for (const [at, saved] of (await simulateSaves(world, saves)).entries()) this.#check(saved, required[at] ?? 0);
  }

  #check({ summary, doubt, troubles }: Saved, required: number): void {
    const isDoubted = doubt !== null;
    if (summary.entries < required && !isDoubted)
      throw new Violation(
        "snapshot",
        `a backup has ${summary.entries} of ${required} acknowledged keys, and counts as confirmed`,
      );
    if (isDoubted) this.#story.push(`a backup that is ${doubt}`);
    if (troubles.some((line) => line.includes("as the donor"))) this.#story.push("a backup that changed its donor");
  }
}
