/**
 * The oracle for sustained load. Real replicas with small heaps serve one load after the other, on constant data. It
 * fails if a replica exits, or if its memory after a full collection keeps growing. A seed fixes one cluster and its
 * loads, but not their timing. It runs the compiled package, so build first.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Kv } from "../../../client/index.ts";
import { type Identity, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { heapBytesOf } from "../../../server/requests/watches/watch-limit.ts";
import { seeded } from "../../simulation/random.ts";
import { keyOf } from "./drafts.ts";
import { ALLOWED, describeGrowth, judgeGrowth, lowest, type Sample } from "./growth.ts";
import { describeLoad, drawLoad, type Load, SUBJECTS } from "./loads.ts";
import { keepUp } from "./senders.ts";
import { type Plan, Target } from "./target.ts";

const WINDOW_SAMPLES = 2;
const SAMPLE_PAUSE_MS = 400;
/** The heap of an open watch besides its keys. */
const WATCH_BYTES = heapBytesOf({ ranges: [{ from: "", to: null }] });

export interface SustainedOptions {
  /** No seed begins after this time. With 0, only the first one runs. */
  readonly seconds: number;
  readonly seed: number;
  /** Gets a line for each load. */
  readonly trace?: ((line: string) => void) | undefined;
}

export interface SustainedResult {
  readonly findings: readonly { readonly seed: number; readonly text: string }[];
  /** Clusters, loads, sessions, and answers by their status. */
  readonly reached: ReadonlyMap<string, number>;
  readonly seeds: number;
}

export async function runSustained({ seconds, seed: first, trace }: SustainedOptions): Promise<SustainedResult> {
  const endMs = performance.now() + seconds * 1_000;
  const findings: { seed: number; text: string }[] = [];
  const reached = new Map<string, number>();
  const count = (name: string): void => void reached.set(name, (reached.get(name) ?? 0) + 1);
  let seed = first;
  do {
    const text = await runSeed(seed, count, trace);
    if (text !== null) findings.push({ seed, text });
    seed++;
  } while (performance.now() < endMs);
  return { findings, reached, seeds: seed - first };
}

/** Returns the first finding, because the memory that it took would be blamed on the next load. */
async function runSeed(
  seed: number,
  count: (name: string) => void,
  trace: SustainedOptions["trace"],
): Promise<string | null> {
  const random = seeded(seed);
  const plan: Plan = {
    replicas: random.chance(0.2) ? 4 : 1,
    clients: random.pick(["open", "listed"]),
    workers: random.pick([0, 0, 1]),
    memoryLow: random.chance(0.4),
    slowState: random.chance(0.4),
  };
  let finding: string | null = null;
  await Target.run(plan, async (target, kv) => {
    count(`clusters of ${plan.replicas}${plan.memoryLow ? " at MEMORY_LOW" : ""}`);
    const { administrator: keys, cluster } = target;
    const administrator = { signKey: keys.signKey, sign: crypto.signer(keys.signSeed) };
    const caster = { cluster: clusterOf(crypto, cluster.file).id, administrator, nowMs: 0 };
    for (const subjects = [...SUBJECTS]; subjects.length > 0 && finding === null;) {
      const [subject = "reads"] = subjects.splice(random.below(subjects.length), 1);
      const drawn = drawLoad(subject, { random, caster, revision: Number((await cluster.status(0)).revision) });
      const load: Load =
        plan.clients === "listed" && drawn.sender === "strangers" ? { ...drawn, sender: "owner" } : drawn;
      count(`loads of ${subject}`);
      const { fault, growth } = await sustain(target, kv, load, count);
      const text = `${JSON.stringify(plan)} ${describeLoad(load)}: ${growth}`;
      trace?.(`seed ${seed}: ${fault ?? "flat"}: ${text}`);
      if (fault !== null) finding = `${fault}: ${text}`;
    }
  });
  return finding;
}

/** Keeps up the load until the memory of each replica is flat, or one fails. */
async function sustain(
  target: Target,
  kv: Kv<string>,
  load: Load,
  count: (name: string) => void,
): Promise<{ readonly fault: string | null; readonly growth: string }> {
  const stop = new AbortController();
  const { signal } = stop;
  const identity = (): Identity => (load.sender === "strangers" ? newIdentity(crypto) : target[load.sender]);
  const histories: Sample[][] = target.cluster.ids.map(() => []);
  const running: Promise<void>[] = [];
  const outcome = (fault: string | null, replica = 0) => ({ fault, growth: describeGrowth(histories[replica] ?? []) });
  try {
    for (const [replica, sample] of (await target.sample()).entries()) histories[replica]?.push(sample);
    running.push(keepUp({ file: target.cluster.file, load, identity, count, signal }));
    if (load.hasWriter) void overwrite(kv, signal);
    for (;;) {
      const samples: Sample[][] = [];
      while (samples.length < WINDOW_SAMPLES) samples.push(await sleep(SAMPLE_PAUSE_MS).then(() => target.sample()));
      for (const [replica, windows] of histories.entries())
        windows.push(lowest(samples.map((each) => each[replica] as Sample)));
      const verdicts = histories.map((each) => judgeGrowth(each, addedBy(load)));
      if (verdicts.includes("leak")) return outcome("memory keeps growing", verdicts.indexOf("leak"));
      if (!verdicts.includes("rising")) return outcome(null);
    }
  } catch (error) {
    return outcome(target.exit ?? String(error));
  } finally {
    stop.abort();
    await Promise.all(running);
  }
}

/** A load that replaces its watches must first open them, which takes heap by right. */
function opensFew({ reusesNumbers, sessions, window, message }: Load): boolean {
  const first = message(0);
  const bytes = WATCH_BYTES + (first.kind === "sealed" ? 0 : (first.commands[0]?.length ?? 0));
  return reusesNumbers && sessions * window * bytes <= ALLOWED.heap;
}

function addedBy(load: Load): "watches" | "changes" | undefined {
  const { subject } = load;
  if (subject === "watches") return opensFew(load) ? undefined : "watches";
  return subject === "puts" || subject === "overwrites" ? "changes" : undefined;
}

async function overwrite(kv: Kv<string>, signal: AbortSignal): Promise<void> {
  // The load may crowd this client out, which is not what this oracle judges.
  while (!signal.aborted) await Promise.all([kv.put(keyOf("a/", 0, 12), "value").catch(() => {}), sleep(20)]);
}
