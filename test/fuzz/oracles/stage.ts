/**
 * Measures inputs on one scene, on real storage. The cost of an input is that of all its phases, plus the longest later
 * step that it causes: a pass that serves watches, or a batch that expires leases or cleans up the history. Later steps
 * are not added up, because other clients are served between them.
 */
import { HISTORY_SECONDS } from "../../../protocol/base/limits.ts";
import { CLIENT_SPACE, SEQUENCE_SPACE } from "../../../server/service/state.ts";
import { Author } from "../generator/author.ts";
import { idOf } from "../generator/cast.ts";
import type { Genome } from "../generator/choices.ts";
import { drawPlan } from "../generator/plans.ts";
import { buildScene, openWatches, type Scene } from "../generator/scene.ts";
import { drawShape, type Scale } from "../generator/shape.ts";
import { LevelDisk } from "../subject/level-disk.ts";
import { type Phase, Replica } from "../subject/replica.ts";
import { type Gauge, UNITS_MAX } from "./gauges.ts";
import { type Load, type MeasuredLoad, measureLoad } from "./loads.ts";

export interface Measured {
  readonly name: string;
  /** The costliest one. */
  readonly phase: Phase | "later";
  readonly units: number;
  readonly phases: ReadonlyMap<Phase | "later", number>;
  /** Of the largest such input. */
  readonly share: number;
  readonly bytes: number;
  readonly outcome: string;
}

/** The cache of a replica with a small heap. */
const SMALL_CACHE_BYTES = 4 * 1024 * 1024;
const PROBED_SHARE = 1 / 128;
/** An input that costs this much is not made larger, so that a search does not wait for minutes. */
export const ENOUGH_UNITS = 1.5 * UNITS_MAX;
/** The time before each later batch: past the shortest leases and the delay of a compaction, then past the history. */
const LATER_MS = [5, 31_000, 5, 31_000, 5, 1_000 * HISTORY_SECONDS, 5];
const LATER_PASSES = 3;

export class Stage {
  readonly genome: Genome;
  readonly #scene: Scene;
  readonly #disk: LevelDisk;
  readonly #gauge: Gauge;
  #running: { readonly replica: Replica; readonly author: Author } | null = null;

  #changesAtReset = 0;

  private constructor(genome: Genome, scene: Scene, disk: LevelDisk, gauge: Gauge) {
    this.genome = genome;
    this.#scene = scene;
    this.#disk = disk;
    this.#gauge = gauge;
  }

  static async open(genome: Genome, scale: Scale, gauge: Gauge): Promise<Stage> {
    const { scene } = await buildScene(drawShape(genome, scale));
    return new Stage(genome, scene, await LevelDisk.copyOf(scene.disk), gauge);
  }

  close(): Promise<void> {
    return this.#disk.discard();
  }

  /** A small input, on a state that earlier probes may have changed a little. */
  async probe(input: Genome): Promise<Measured> {
    if (this.#isWorn) await this.reset();
    return this.#measure(input, { share: PROBED_SHARE, followsUp: false });
  }

  async run(input: Genome, share: number): Promise<Measured> {
    await this.prepare();
    return this.#measure(input, { share, followsUp: true });
  }

  /** Runs the largest such input, unless a smaller one already costs far too much. */
  async runLargest(input: Genome, probed: Measured): Promise<Measured> {
    let last = probed;
    do {
      const affordable = (last.share * 1.5 * ENOUGH_UNITS) / last.units;
      last = await this.run(input, Math.min(1, Math.max(affordable, last === probed ? 0 : 3 * last.share)));
    } while (last.share < 1 && last.units < ENOUGH_UNITS);
    return last;
  }

  /** Many inputs of this kind. Null if they are not ordered, or cannot share a batch. */
  async runLoad(choices: Genome, load: Load): Promise<MeasuredLoad | null> {
    await this.prepare();
    const { replica, author } = this.#running as { replica: Replica; author: Author };
    const { executor } = replica;
    const plan = drawPlan({ ...this.#scene, executor, author, choices, listMax: Number.POSITIVE_INFINITY });
    const measured = await measureLoad(load, {
      replica,
      author,
      plan,
      choices,
      shape: this.#scene.shape,
      gauge: this.#gauge,
    });
    author.beginSession();
    return measured;
  }

  /** Returns to the scene, unless only the client table has changed. */
  async prepare(): Promise<void> {
    if (this.#isWorn || this.#hasChanged) await this.reset();
  }

  /** A reset takes as long as hundreds of probes, so probes go on until the state has little left of the scene. */
  get #isWorn(): boolean {
    const { shape, disk } = this.#scene;
    const executor = this.#running?.replica.executor;
    if (!executor || executor.spaceReports.isShort() !== (shape.shortage !== 0)) return true;
    const hasLostRights = executor.rightsOf(idOf(shape.sender)) === null;
    return hasLostRights || this.#disk.written.size > 2_000 + disk.entries.size / 2;
  }

  /** The written entries outside the client table. */
  get #changes(): number {
    let count = 0;
    for (const name of this.#disk.written) if (name[0] !== CLIENT_SPACE && name[0] !== SEQUENCE_SPACE) count++;
    return count;
  }

  get #hasChanged(): boolean {
    return this.#changes > this.#changesAtReset;
  }

  async reset(): Promise<void> {
    this.#running = null;
    await this.#disk.rewind();
    const cacheBytesMax = this.#scene.shape.hasSmallCache ? SMALL_CACHE_BYTES : undefined;
    const replica = await Replica.start(this.#disk, { cacheBytesMax });
    // The first batch completes the start.
    await replica.order([]);
    this.#changesAtReset = this.#changes;
    openWatches(replica, this.#scene);
    this.#running = { replica, author: new Author(replica.executor) };
  }

  async #measure(choices: Genome, options: { share: number; followsUp: boolean }): Promise<Measured> {
    const { replica, author } = this.#running as { replica: Replica; author: Author };
    const { executor } = replica;
    const plan = drawPlan({ ...this.#scene, executor, author, choices, listMax: Number.POSITIVE_INFINITY });
    const { input, share } = plan.next(options.share);
    const phases = new Map<Phase | "later", number>();
    let since = this.#gauge.read();
    const ended = (phase: Phase | "later"): void => {
      const now = this.#gauge.read();
      phases.set(phase, Math.max(phases.get(phase) ?? 0, now - since));
      since = now;
    };
    const outcome = await replica.serve(input, { ended });
    const hasChanged = options.followsUp && this.#hasChanged;
    since = this.#gauge.read();
    if (options.followsUp) await followUp(replica, hasChanged ? LATER_MS : [], () => ended("later"));
    if (plan.name.startsWith("lone")) replica.disconnect();
    if (!author.acknowledges) author.beginSession();
    const units = [...phases.values()].reduce((sum, each) => sum + each);
    const [phase] = [...phases].reduce((a, b) => (b[1] > a[1] ? b : a));
    const { length: bytes } = input.type === "request" ? input.bytes : input.body;
    return { name: plan.name, phase, units, phases, share, bytes, outcome };
  }
}

async function followUp(replica: Replica, batchesMs: readonly number[], stepEnded: () => void): Promise<void> {
  for (let left = LATER_PASSES; left > 0; left--) {
    replica.pass();
    stepEnded();
  }
  for (const passedMs of batchesMs) {
    await replica.order([], passedMs);
    replica.pass();
    stepEnded();
  }
}
