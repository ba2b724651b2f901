/**
 * The heap oracle: all memory has an owner that counts it. After a full collection,
 * 1. repeating an input has added at most `CACHES_BYTES` to what the replica counts, also while memory is low, and
 * 2. a start needs no more heap than the replica that executed the state.
 *
 * It measures no time, so a seed gives the same verdict on any machine.
 */
import { setFlagsFromString } from "node:v8";
import { useSmallPool } from "../../../platform/buffer-pool.ts";
import { GcTrigger } from "../../../platform/gc-trigger.ts";
import { REQUEST_COMMANDS_MAX, TXN_LIST_MAX } from "../../../protocol/base/limits.ts";
import { LOW_MEMORY } from "../../../protocol/ordering/space-report.ts";
import { type Random, seeded } from "../../simulation/random.ts";
import { Author } from "../generator/author.ts";
import { idOf } from "../generator/cast.ts";
import { Genome, often } from "../generator/choices.ts";
import { drawPlan, type Plan, type Route } from "../generator/plans.ts";
import { buildScene, type Scene } from "../generator/scene.ts";
import { drawShape, type Shape } from "../generator/shape.ts";
import { LevelDisk } from "../subject/level-disk.ts";
import { type Input, Replica } from "../subject/replica.ts";
import { Report, type Run, replayCommand } from "./report.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const SCALE = { itemsMax: 12_000, bytesMax: 48 * MIB };
/** So small that the caches of values hide nothing. */
const OPTIONS = { cacheBytesMax: 64 * KIB };
/** For the caches with fixed bounds: watch reports and one client's replies, with 8 MiB each. */
const CACHES_BYTES = 16 * MIB;
/** `heldBytes` leaves out the rows of the history, which the retention bounds. */
const CHANGE_BYTES = 32;
const START = { timesMax: 1.1, slackBytes: 4 * MIB, pagesPerSample: 24 } as const;
/** Each round is twice as long as the last. The next one runs only if the heap has grown by this much. */
const ROUNDS = { firstInputs: 64, most: 12, growthBytesMin: 16 * KIB, growthBytesPerInputMin: 128 } as const;
/** Ends a case of large inputs. */
const SENT_BYTES_MAX = 128 * MIB;
const INPUTS_PER_WRITE = 128;
const CASES_PER_SCENE = 16;
/** Each route has its own structures, however few commands it has. */
const ROUTES: readonly Route[] = [
  ...often(4, "ordered"),
  ...often(4, "write"),
  ...often(4, "unordered"),
  ...often(4, "lone"),
  "receipt",
  "governance",
  "statement",
  "resolve",
];

const collector = new GcTrigger();
const inMib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

function memoryInUse(): { heapBytes: number; allBytes: number } {
  // Otherwise buffers would be freed after the collection has returned.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping");
  collector.collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return { heapBytes: heapUsed, allBytes: heapUsed + arrayBuffers };
}

function uncountedBytes({ executor }: Replica): number {
  return memoryInUse().allBytes - executor.heldBytes - CHANGE_BYTES * (executor.history?.kept?.changes ?? 0);
}

function shapeOf(genome: Genome): Shape {
  return { ...drawShape(genome, SCALE), shortage: genome.pick("is memory low", [true, true, false]) ? LOW_MEMORY : 0 };
}

/** Most scenes have so many bytes of keys that a second copy would exceed the bounds. The heap holds no values. */
function drawScene(random: Random): Genome {
  for (const isLarge = random.chance(0.8); ;) {
    const genome = Genome.random(random);
    const { keys, keyBytes } = shapeOf(genome);
    if (!isLarge || keys * keyBytes > 1.25 * CACHES_BYTES) return genome;
  }
}

/** A function of its own, so that nothing refers to the builder afterwards. */
async function buildAndMeasure(shape: Shape): Promise<{ scene: Scene; heapBytes: number }> {
  const { scene, builder } = await buildScene(shape, OPTIONS);
  await builder.saveIndex();
  await scene.disk.snapshot();
  const { heapBytes } = memoryInUse();
  builder.pass();
  return { scene, heapBytes };
}

async function peakOfStart({ disk }: Scene, usesSavedIndex: boolean): Promise<number> {
  let peak = 0;
  let pages = 0;
  const sample = (): void => {
    peak = Math.max(peak, memoryInUse().heapBytes);
  };
  const loading = (): void => void (++pages % START.pagesPerSample === 0 && sample());
  const replica = await Replica.start(disk, { ...OPTIONS, usesSavedIndex, loading });
  replica.execute(replica.propose([]));
  sample();
  replica.pass();
  return peak;
}

class HeapSearch {
  readonly report: Report;
  readonly #worst = new Map<string, { readonly bytes: number; readonly text: string }>();

  constructor(say: Run["say"]) {
    // As at a replica's start: the bounds of the caches assume it.
    useSmallPool();
    this.report = new Report(say);
  }

  /** Checks the start, and then each of the inputs. */
  async onScene(genome: Genome, inputs: Iterable<Genome>): Promise<void> {
    const { scene, heapBytes } = await buildAndMeasure(shapeOf(genome));
    this.report.count(`scenes: memory ${scene.shape.shortage === 0 ? "free" : "low"}`);
    // The caller's frame keeps the last callee's objects until the event loop has turned.
    await new Promise((resolve) => setImmediate(resolve));
    const without = memoryInUse().heapBytes;
    for (const usesSavedIndex of [false, true]) {
      const [running, started] = [heapBytes - without, (await peakOfStart(scene, usesSavedIndex)) - without];
      const text = `a start needs ${inMib(started)}, and the running state ${inMib(running)}`;
      const isFault = started > START.timesMax * running + START.slackBytes;
      this.#note("start", { bytes: started - running, text, id: genome.id, isFault });
    }
    const disk = await LevelDisk.copyOf(scene.disk);
    try {
      await this.#repeatEach(genome, scene, disk, inputs);
    } finally {
      await disk.discard();
    }
  }

  sayWorst(say: Run["say"]): void {
    say("The largest growth of each class:");
    for (const { text } of [...this.#worst.values()].sort((a, b) => b.bytes - a.bytes).slice(0, 12)) say(`  ${text}`);
  }

  async #repeatEach(genome: Genome, scene: Scene, disk: LevelDisk, inputs: Iterable<Genome>): Promise<void> {
    let running: { replica: Replica; author: Author } | null = null;
    for (const choices of inputs) {
      if (!running) {
        await disk.rewind();
        const replica = await Replica.start(disk, OPTIONS);
        await replica.order([]);
        running = { replica, author: new Author(replica.executor) };
      }
      const { replica, author } = running;
      const { executor } = replica;

      const listMax = choices.pick("listMax", [...often(6, 1), 9, TXN_LIST_MAX]);
      const numbersKeys = choices.pick("numbersKeys", [false, false, true]);
      const plan = drawPlan({ ...scene, executor, author, choices, listMax, numbersKeys }, ROUTES);
      this.report.count(`inputs: ${plan.name}`);
      if ((this.#worst.get(plan.name)?.bytes ?? 0) > CACHES_BYTES) continue;
      const { bytes, count, outcome } = await repeat(replica, disk, plan, author.readSequences);
      this.report.count(`outcomes: ${outcome}`);
      const text = `${inMib(bytes)} that nobody counts after ${count} inputs: ${plan.name}, ${outcome}`;
      this.#note(plan.name, { bytes, text, id: `${genome.id}/${choices.id}`, isFault: bytes > CACHES_BYTES });
      replica.disconnect();
      // A cache that one case has filled would hide the growth of the next.
      if (bytes > 2 * MIB || disk.written.size > 2_000 || !executor.rightsOf(idOf(scene.shape.sender))) running = null;
    }
  }

  #note(name: string, found: { bytes: number; text: string; id: string; isFault: boolean }): void {
    const { bytes, text, id, isFault } = found;
    const before = this.#worst.get(name)?.bytes ?? Number.NEGATIVE_INFINITY;
    if (isFault && !this.report.reached.has(`faults: ${name}`)) this.report.found(text, replayCommand("heap", id));
    if (isFault) this.report.count(`faults: ${name}`);
    if (bytes > before) this.#worst.set(name, { bytes, text: `${text}; --case ${id}` });
  }
}

/** Repeats the plan's inputs while the heap grows. Returns the growth. */
async function repeat(replica: Replica, disk: LevelDisk, plan: Plan, warmUps: number) {
  const total = { bytes: 0, count: 0, outcome: "" };
  const next = (): Input => plan.next(4 / REQUEST_COMMANDS_MAX).input;
  // Open watches take memory by right, so the count begins when each new one replaces another.
  for (let left = warmUps; left > 0; left--) await replica.serve(next(), { writes: left === 1 });
  const before = uncountedBytes(replica) - disk.heldBytes;
  let sentBytes = 0;
  for (let round = 0; round < ROUNDS.most && sentBytes < SENT_BYTES_MAX && total.bytes <= CACHES_BYTES; round++) {
    const roundBytesMax = sentBytes + 2 * MIB * 2 ** round;
    let inputs = 0;
    for (; inputs < ROUNDS.firstInputs * 2 ** round && sentBytes < roundBytesMax; inputs++) {
      const input = next();
      sentBytes += (input.type === "request" ? input.bytes : input.body).length;
      const outcome = await replica.serve(input, { writes: inputs % INPUTS_PER_WRITE === 0 });
      total.outcome ||= outcome;
    }
    await replica.write();
    const growth = uncountedBytes(replica) - disk.heldBytes - before - total.bytes;
    total.bytes += growth;
    total.count += inputs;
    if (growth < Math.max(ROUNDS.growthBytesMin, ROUNDS.growthBytesPerInputMin * inputs)) break;
  }
  return total;
}

export async function searchHeap({ seed, goesOn, say }: Run): Promise<Report> {
  const random = seeded(seed);
  const search = new HeapSearch(say);
  let cases = 0;
  function* inputs(): Iterable<Genome> {
    for (let left = CASES_PER_SCENE; left > 0 && goesOn(cases); left--, cases++) yield Genome.random(random);
  }
  do await search.onScene(drawScene(random), inputs());
  while (goesOn(cases));
  search.sayWorst(say);
  return search.report;
}

export async function replayHeap(id: string, say: Run["say"]): Promise<Report> {
  const [scene, ...inputs] = id.split("/").map(Genome.parse) as [Genome, ...Genome[]];
  const search = new HeapSearch(say);
  await search.onScene(scene, inputs);
  say(`scene: ${scene.description}`);
  for (const { description } of inputs) say(`input: ${description}`);
  search.sayWorst(say);
  return search.report;
}
