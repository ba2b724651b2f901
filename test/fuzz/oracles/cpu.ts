/**
 * The CPU oracle: no input within the limits costs more than `UNITS_MAX`. On each scene, the search probes many small
 * inputs, and mutates the costly ones. Then the most promising ones run in full size. The costliest case of each class,
 * its *record*, is mutated on later scenes, and so is its scene. The most promising ordered inputs also run as
 * whole batches and sustained loads (loads.ts).
 */
import { TXN_COMPARED_KEYS_MAX } from "../../../protocol/base/limits.ts";
import { type Random, seeded } from "../../simulation/random.ts";
import { Genome } from "../generator/choices.ts";
import { orderedTypeOf } from "../generator/plans.ts";
import { COMMAND_TYPES } from "../generator/schemas.ts";
import { drawShape, type Scale } from "../generator/shape.ts";
import { FALSE_CASE, FalseCheckpoints } from "./false-checkpoints.ts";
import { type Gauge, UNITS_MAX } from "./gauges.ts";
import { findHottest } from "./hottest.ts";
import { LOAD_UNITS_MAX, LOADS, type Load, type MeasuredLoad } from "./loads.ts";
import { Report, type Run, replayCommand } from "./report.ts";
import { ENOUGH_UNITS, type Measured, Stage } from "./stage.ts";

export interface CpuOptions {
  readonly gauge: Gauge;
  readonly scale: Scale;
  /** The name by which `--oracle` replays a case. */
  readonly oracle: string;
  readonly casesPerScene: number;
}

interface Case {
  readonly scene: Genome;
  readonly input: Genome;
  readonly measured: Measured;
}

const REPEATS = 3;
/** The probes of a scene end early once they have cost this much. */
const PROBES_UNITS = 60;
/** The number of inputs of a scene that run in full size, by their projection and at random. */
const RUNS = { projected: 4, random: 1 } as const;
/** The number of inputs of a dense scene that run as loads. */
const LOADED = 3;
const PROJECTED_UNITS_MAX = 200;
const FALSE_PER_SCENE = 4;
const CLASSES_SHOWN = 30;
const DENSE_EVERY = 4;
/** The probes of each type of command in a dense scene. */
const SWEPT = 6;
const DENSE_ITEM_BYTES_MAX = 16;

const classOf = ({ name, phase }: Measured): string => `${name} (${phase})`;
const projected = ({ units, share }: Measured): number => units / share;
const idOf = ({ scene, input }: Case): string => `${scene.id}/${input.id}`;

/** The costliest of a few random ones. */
function costlyAmong(random: Random, cases: readonly Case[], costOf: (measured: Measured) => number): Case | null {
  if (cases.length === 0) return null;
  const drawn = [random.pick(cases), random.pick(cases), random.pick(cases)];
  return drawn.reduce((a, b) => (costOf(b.measured) > costOf(a.measured) ? b : a));
}

/** The ordered ones. A batch is limited by its bytes, so the cost of a byte counts. */
function densestFirst(cases: readonly Case[]): Case[] {
  const density = ({ measured }: Case): number => (measured.phases.get("execution") ?? 0) / measured.bytes;
  return cases.filter((each) => density(each) > 0).sort((a, b) => density(b) - density(a));
}

/** A scene of many tiny items that its sender may all read. Limits on bytes hide the work of a load in most others. */
function denseScene(random: Random, scale: Scale): Genome {
  for (;;) {
    const genome = Genome.random(random);
    const { keyBytes, valueBytes, keys, deletedKeys, sender } = drawShape(genome, scale);
    const isMany = keys - deletedKeys >= Math.min(scale.itemsMax, TXN_COMPARED_KEYS_MAX);
    if (isMany && keyBytes + valueBytes <= DENSE_ITEM_BYTES_MAX && sender === "alice") return genome;
  }
}

function describe(measured: Measured): string {
  const { units, share, bytes, outcome } = measured;
  const size = share < 1 ? `${(100 * share).toPrecision(2)}% of the largest, ` : "";
  return `${units.toFixed(1)} units: ${classOf(measured)}, ${size}${bytes} bytes, ${outcome}`;
}

/** The cheapest of several runs, with a unit that was measured just before. */
async function confirm(stage: Stage, input: Genome, { share }: Measured, gauge: Gauge): Promise<Measured> {
  await gauge.calibrate();
  let least = await stage.run(input, share);
  for (let left = gauge.isNoisy ? REPEATS - 1 : 0; left > 0; left--) {
    const again = await stage.run(input, share);
    if (again.units < least.units) least = again;
  }
  return least;
}

const describeLoad = (load: Load, { name, units, detail }: MeasuredLoad): string =>
  `${units.toFixed(1)} of ${LOAD_UNITS_MAX[load]} units: ${name} (${load}), ${detail}`;

/** A load above its limit counts with the cheapest of several runs. */
async function confirmLoad(stage: Stage, input: Genome, load: Load, gauge: Gauge): Promise<MeasuredLoad | null> {
  let least = await stage.runLoad(input, load);
  for (let left = gauge.isNoisy ? REPEATS - 1 : 0; left > 0 && least && least.units > LOAD_UNITS_MAX[load]; left--) {
    await gauge.calibrate();
    const again = await stage.runLoad(input, load);
    if (again && again.units < least.units) least = again;
  }
  return least;
}

async function profile(stage: Stage, input: Genome, { share }: Measured) {
  await stage.prepare();
  return findHottest(() => stage.run(input, share));
}

class Search {
  readonly report: Report;
  readonly #run: Run;
  readonly #options: CpuOptions;
  readonly #random: Random;
  /** The costliest case of each class. */
  readonly #records = new Map<string, Case>();
  /** The phases and hottest functions of the findings. */
  readonly #causes = new Set<string>();
  /** How often each class has run in full size. */
  readonly #runs = new Map<string, number>();
  /** The costliest load of each kind. */
  readonly #loads = new Map<Load, { readonly id: string; readonly measured: MeasuredLoad }>();
  #cases = 0;

  constructor(run: Run, options: CpuOptions) {
    this.report = new Report(run.say);
    this.#run = run;
    this.#options = options;
    this.#random = seeded(run.seed);
  }

  async all(): Promise<void> {
    const { gauge, scale } = this.#options;
    const random = this.#random;
    const forged = new FalseCheckpoints(this.report);
    let scenes = 0;
    do {
      if (this.#cases === 0 || random.chance(0.2)) await gauge.calibrate();
      if (scenes++ % DENSE_EVERY === 0) await this.#sweep();
      const parent = random.chance(0.25) ? this.#promising() : null;
      const stage = await Stage.open(parent?.scene.mutated(random) ?? Genome.random(random), scale, gauge);
      this.report.count("scenes");
      try {
        await this.#explore(stage, parent);
      } finally {
        await stage.close();
      }
      // Their cost is in memory, where only a clock sees it.
      for (let left = gauge.isNoisy ? FALSE_PER_SCENE : 0; left > 0; left--) await forged.try(Genome.random(random));
    } while (this.#run.goesOn(this.#cases));
    const worst = [...this.#records.values()].sort((a, b) => b.measured.units - a.measured.units);
    this.#run.say(`The costliest classes. Those up to ${UNITS_MAX} units are single runs:`);
    for (const each of worst.slice(0, CLASSES_SHOWN))
      this.#run.say(`  ${describe(each.measured)}; --case ${idOf(each)}`);
    for (const [load, { id, measured }] of this.#loads)
      this.#run.say(`  ${describeLoad(load, measured)}; --case ${id}`);
    forged.sayWorst(this.#run.say);
  }

  /** Prefers costly records, but not those that are already findings. */
  #promising(): Case | null {
    const open = [...this.#records.values()].filter(({ measured }) => measured.units <= UNITS_MAX);
    return costlyAmong(this.#random, open, ({ units }) => units);
  }

  async #explore(stage: Stage, parent: Case | null): Promise<void> {
    const probes = await this.#probe(stage, parent);
    const promise = ({ measured }: Case): number => {
      // Projections overestimate what a limit of the batch ends, so each run makes its class less attractive.
      const runs = this.#runs.get(classOf(measured)) ?? 0;
      return Math.min(projected(measured), PROJECTED_UNITS_MAX) / (1 + runs) ** 1.5;
    };
    const loaded = densestFirst(probes);
    const chosen = probes.sort((a, b) => promise(b) - promise(a)).splice(0, RUNS.projected);
    // A projection misses costs that grow faster than the input, and those of later steps.
    for (let left = Math.min(RUNS.random, probes.length); left > 0; left--) chosen.push(this.#random.pick(probes));
    for (const { input, measured } of chosen) {
      this.#runs.set(classOf(measured), (this.#runs.get(classOf(measured)) ?? 0) + 1);
      await this.#judge(stage, input, await stage.runLargest(input, measured));
    }
    const tried = loaded.length > 0 ? [loaded[0] as Case, this.#random.pick(loaded)] : [];
    for (const { input } of tried) await this.#judgeLoads(stage, input);
  }

  /** Probes every type of command on a dense scene, since random inputs rarely hit the few that multiply. */
  async #sweep(): Promise<void> {
    const { gauge, scale } = this.#options;
    const stage = await Stage.open(denseScene(this.#random, scale), scale, gauge);
    try {
      const best: Case[] = [];
      for (const type of COMMAND_TYPES) {
        const probes: Case[] = [];
        while (probes.length < SWEPT) {
          const input = Genome.random(this.#random);
          if (orderedTypeOf(input) === type)
            probes.push({ scene: stage.genome, input, measured: await stage.probe(input) });
        }
        best.push(...densestFirst(probes).slice(0, 1));
      }
      for (const { input } of densestFirst(best).slice(0, LOADED)) await this.#judgeLoads(stage, input);
    } finally {
      await stage.close();
    }
  }

  async #judgeLoads(stage: Stage, input: Genome): Promise<void> {
    const { gauge, oracle } = this.#options;
    for (const load of LOADS) {
      const measured = await confirmLoad(stage, input, load, gauge);
      if (!measured) return;
      this.report.count(`loads: ${load}`);
      const id = `${stage.genome.id}/${input.id}/${LOADS.indexOf(load)}`;
      if (measured.units > (this.#loads.get(load)?.measured.units ?? 0)) this.#loads.set(load, { id, measured });
      const cause = `${load} ${measured.name}`;
      if (measured.units <= LOAD_UNITS_MAX[load] || this.#causes.has(cause)) continue;
      this.#causes.add(cause);
      this.report.found(describeLoad(load, measured), replayCommand(oracle, id));
    }
  }

  /** Returns the probe with the highest projection of each class. */
  async #probe(stage: Stage, parent: Case | null): Promise<Case[]> {
    const { gauge, casesPerScene } = this.#options;
    const random = this.#random;
    const best = new Map<string, Case>();
    const nextInput = (): Genome => {
      // Mutating what already seems far too costly would only use up the budget.
      const open = [...best.values()].filter(({ measured }) => projected(measured) < ENOUGH_UNITS);
      const local = random.chance(0.25) ? costlyAmong(random, open, projected) : null;
      const record = random.chance(0.1) ? this.#promising() : null;
      return (local ?? record)?.input.mutated(random) ?? Genome.random(random);
    };
    let spent = 0;
    for (let n = 0; n < casesPerScene && spent < PROBES_UNITS && this.#run.goesOn(this.#cases); n++) {
      const input = n === 0 && parent ? parent.input : nextInput();
      let measured = await stage.probe(input);
      const isHigher = (): boolean => {
        const highest = best.get(classOf(measured));
        return !highest || projected(measured) > projected(highest.measured);
      };
      this.#cases++;
      this.report.count(`inputs: ${measured.name}`);
      this.report.count(`outcomes: ${measured.outcome}`);
      spent += Math.min(measured.units, UNITS_MAX);
      // A projection would multiply one garbage collection, or the compilation of code that runs for the first time.
      if (gauge.isNoisy && isHigher() && projected(measured) > 1 && measured.units < 1)
        measured = await stage.probe(input);
      if (isHigher()) best.set(classOf(measured), { scene: stage.genome, input, measured });
    }
    return [...best.values()];
  }

  async #judge(stage: Stage, input: Genome, first: Measured): Promise<void> {
    this.report.count("runs in full size");
    const measured = first.units > UNITS_MAX ? await this.#examine(stage, input, first) : first;
    if (!measured || measured.units <= (this.#records.get(classOf(measured))?.measured.units ?? 0)) return;
    this.#records.set(classOf(measured), { scene: stage.genome, input, measured });
  }

  async #examine(stage: Stage, input: Genome, first: Measured): Promise<Measured | null> {
    const { gauge, oracle } = this.#options;
    const hottest = gauge.isNoisy ? await profile(stage, input, first) : null;
    const cause = `${first.phase} ${hottest?.name ?? first.name}`;
    // Without a confirmation, only a wide margin rules out noise.
    if (this.#causes.has(cause) && first.units > ENOUGH_UNITS) return first;
    const measured = await confirm(stage, input, first, gauge);
    if (measured.units <= UNITS_MAX || this.#causes.has(cause)) return measured;
    this.#causes.add(cause);
    const where = hottest ? `\n    hottest: ${hottest.name}, ${hottest.detail}` : "";
    this.report.found(
      describe(measured) + where,
      replayCommand(oracle, idOf({ scene: stage.genome, input, measured })),
    );
    return measured;
  }
}

export async function searchCpu(run: Run, options: CpuOptions): Promise<Report> {
  const search = new Search(run, options);
  await search.all();
  return search.report;
}

export async function replayCpu(id: string, say: Run["say"], { gauge, scale, oracle }: CpuOptions): Promise<Report> {
  const report = new Report(say);
  if (id.startsWith(FALSE_CASE)) {
    const forged = new FalseCheckpoints(report);
    const genome = Genome.parse(id.slice(FALSE_CASE.length));
    await forged.try(genome);
    say(genome.description);
    forged.sayWorst(say);
    return report;
  }
  const [scene, input] = id.split("/").map(Genome.parse) as [Genome, Genome];
  await gauge.calibrate();
  const stage = await Stage.open(scene, scale, gauge);
  try {
    const load = LOADS[Number(id.split("/")[2])];
    const loaded = load && (await confirmLoad(stage, input, load, gauge));
    if (load && loaded) {
      say(`scene: ${scene.description}\ninput: ${input.description}`);
      if (loaded.units > LOAD_UNITS_MAX[load]) report.found(describeLoad(load, loaded), replayCommand(oracle, id));
      else say(describeLoad(load, loaded));
      return report;
    }
    const measured = await confirm(stage, input, await stage.runLargest(input, await stage.probe(input)), gauge);
    const { name, detail } = await profile(stage, input, measured);
    say(`scene: ${scene.description}\ninput: ${input.description}`);
    say(`phases: ${[...measured.phases].map(([phase, units]) => `${phase} ${units.toFixed(1)}`).join(", ")}`);
    const text = `${describe(measured)}\n    hottest: ${name}, ${detail}`;
    if (measured.units > UNITS_MAX) report.found(text, replayCommand(oracle, id));
    else say(text);
  } finally {
    await stage.close();
  }
  return report;
}
