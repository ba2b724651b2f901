/** `npm run sim -- --overload`: runs the grid, and fails if a cell has become worse. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { runPool } from "../pool.ts";
import { listCells, listSeeds, nameOf } from "./grid.ts";
import {
  average,
  BASELINES,
  bestOf,
  CURRENT,
  fallsShort,
  formatFigures,
  readRecords,
  writeRecords,
} from "./records.ts";
import type { Figures, Task } from "./run.ts";

const USAGE = `npm run sim -- --overload [options]
  --only REGEX      the cells whose names match
  --record          saves the figures as those that later changes must keep
  --release COMMIT  records that commit instead, with its own simulator
  --workers W       processes (default: one per core)
The figures in parentheses are the best of ${BASELINES.join(" and ")}.`;

const OPTIONS = {
  only: { type: "string", default: "" },
  record: { type: "boolean", default: false },
  release: { type: "string" },
  workers: { type: "string", default: `${availableParallelism()}` },
  help: { type: "boolean", default: false },
} as const;

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const FOLDER = "test/simulation/overload";
/** The releases have the same model of bandwidth, but compute it too slowly for hundreds of connections. */
const COPIED = [FOLDER, "test/simulation/bandwidth.ts"];
/** A release that collapses in a cell makes millions of messages. */
const SILENCE_MS = 900_000;

async function bundleWorker(release: string | undefined): Promise<{ readonly script: URL; remove(): void }> {
  const { bundled } = await import("../bundled.ts");
  if (release === undefined) return bundled(new URL("./worker.ts", import.meta.url));
  const tree = mkdtempSync(join(tmpdir(), "quorate-grid-"));
  try {
    execFileSync("git", ["-C", ROOT, "archive", "--output", join(tree, "source.tar"), `${release}^{commit}`]);
    execFileSync("tar", ["-xf", "source.tar"], { cwd: tree });
    symlinkSync(join(ROOT, "node_modules"), join(tree, "node_modules"));
    for (const path of COPIED) cpSync(join(ROOT, path), join(tree, path), { recursive: true });
    return await bundled(pathToFileURL(join(tree, FOLDER, "worker.ts")));
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}

export async function runOverload(args: readonly string[]): Promise<number> {
  const { only, record, release, workers, help } = parseArgs({ args: [...args], options: OPTIONS }).values;
  const cells = listCells().filter((cell) => new RegExp(only).test(nameOf(cell)));
  if (help || cells.length === 0 || !(Number(workers) >= 1)) {
    console.log(USAGE);
    return help ? 0 : 2;
  }
  const tree = release ?? CURRENT;
  const saves = record || release !== undefined;
  const [recorded, baselines] = [readRecords(tree), BASELINES.map(readRecords)];
  const tasks = cells.flatMap((cell) => listSeeds(cell).map((seed): Task => ({ cell, seed })));
  const runs = new Map<string, Figures[]>();
  let [behind, failed] = [0, 0];
  const judge = (name: string, figures: Figures): void => {
    const best = bestOf(baselines.flatMap((records) => records.get(name) ?? []));
    const isBehind = fallsShort(figures, best);
    const isWorse = !saves && fallsShort(figures, recorded.get(name) ?? best);
    console.log(`${name}: ${formatFigures(figures, best)}${isBehind ? " BEHIND" : ""}${isWorse ? " WORSE" : ""}`);
    behind += Number(isBehind);
    failed += Number(isWorse);
    if (saves) writeRecords(tree, recorded.set(name, figures));
  };
  const { NODE_OPTIONS } = await import("../bundled.ts");
  const worker = await bundleWorker(release);
  await runPool<Task, Figures>({
    script: worker.script,
    execArgv: NODE_OPTIONS,
    processes: Number(workers),
    silenceMs: SILENCE_MS,
    take: () => tasks.shift() ?? null,
    done({ cell }, figures) {
      const all = [...(runs.get(nameOf(cell)) ?? []), figures];
      runs.set(nameOf(cell), all);
      if (all.length === listSeeds(cell).length) judge(nameOf(cell), average(all));
    },
    died({ cell, seed }, why) {
      console.log(`${nameOf(cell)}: seed ${seed} FAILED: ${why}`);
      failed++;
    },
  }).finally(worker.remove);
  console.log(`${cells.length} cells: ${behind} behind a release, ${failed} failed or worse than recorded`);
  return failed > 0 ? 1 : 0;
}
