/**
 * `npm run planted-bugs` plants each bug in a copy of the tree, and requires its test file or search to fail. The same
 * tests and seeds must then pass without a bug. Exits 1 otherwise.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { SEARCH_MS_MAX } from "../support/soak.ts";
import { PLANTED_BUGS } from "./all.ts";
import { type Finding, isFound, type Search } from "./finding.ts";
import { Hunter } from "./hunter.ts";
import { filesOf, type Mutation, type Suite } from "./mutation.ts";
import { changedSince } from "./tree.ts";

const USAGE = `npm run planted-bugs -- [options]
  --only A,B,...  only these bugs
  --changed REV   only the bugs in files that have changed since this commit
  --results FILE  saves the results, and skips the bugs that the file lists as found
  --searches      only the bugs that name a search, and that search instead of their tests
  --seeds N       the seeds of a search (default 300)
  --silence S     the timeout of one seed or test, in seconds (default 120)
  --workers W     bugs to run in parallel (default 2)
  --no-control    does not check that the tests and seeds pass without a bug`;
/**
 * The test title or seed that last found each bug, which is tried first. Seeds change with any timing, so the source
 * has none.
 */
const PLACES_CACHE = join(homedir(), ".cache/quorate/planted-bugs.json");

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    changed: { type: "string" },
    results: { type: "string" },
    searches: { type: "boolean", default: false },
    seeds: { type: "string", default: "300" },
    silence: { type: "string", default: "120" },
    workers: { type: "string", default: "2" },
    "no-control": { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const hunters: Hunter[] = [];
const lastPlaces = load<string>(PLACES_CACHE);
const results = load<Finding | null>(values.results);

function load<T>(path: string | undefined): Record<string, T> {
  return JSON.parse((path && existsSync(path) && readFileSync(path, "utf8")) || "{}");
}

function save(path: string, record: object): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, JSON.stringify(record, null, 1));
}

function chosen(): readonly Mutation[] {
  const names = values.only?.split(",");
  const named = PLANTED_BUGS.filter(({ name }) => !names || names.includes(name));
  if (names && named.length !== names.length) throw new Error(`unknown bug among ${values.only}`);
  const changed = values.changed === undefined ? null : changedSince(values.changed);
  return named
    .filter((bug) => !values.searches || bug.search)
    .filter((bug) => !changed || filesOf(bug).some((file) => changed.includes(file)));
}

async function shareOut<T>(jobs: Iterable<T>, work: (hunter: Hunter, job: T) => Promise<void>): Promise<void> {
  const queue = [...jobs];
  await Promise.all(
    hunters.map(async (hunter) => {
      for (let job = queue.shift(); job; job = queue.shift()) await work(hunter, job);
    }),
  );
}

/** The search that must find the bug in this run, or undefined if its test file must. */
function suiteOf({ foundBy, search }: Mutation): Suite | undefined {
  return values.searches || !foundBy ? search : undefined;
}

function finderOf(bug: Mutation): string {
  return suiteOf(bug) ?? bug.foundBy ?? "";
}

function cacheKeyOf(bug: Mutation): string {
  const suite = suiteOf(bug);
  return suite ? `${suite} ${bug.name}` : bug.name;
}

function described(bug: Mutation, finding: Finding | null | undefined): string {
  if (!finding) return `SURVIVES ${finderOf(bug)}`;
  return `${finding.how}: ${finderOf(bug)} > ${finding.at}: ${finding.message.split("\n")[0]?.slice(0, 100)}`;
}

/** Cheapest first. */
function searchesFor(bug: Mutation): Search[] {
  const [suite, last] = [suiteOf(bug), lastPlaces[cacheKeyOf(bug)]];
  if (suite) {
    const seeds = Array.from({ length: Number(values.seeds) }, (_, index) => index + 1);
    return [{ suite, seeds: [...new Set([Number(last ?? 1), ...seeds])] }];
  }
  const wholeFile = { file: finderOf(bug), titles: [] };
  return last ? [{ ...wholeFile, titles: [last] }, wholeFile] : [wholeFile];
}

async function plant(hunter: Hunter, bug: Mutation): Promise<void> {
  const { name } = bug;
  const startedMs = performance.now();
  let finding: Finding | null = null;
  for (const search of searchesFor(bug)) finding ??= await hunter.hunt(search, Number(values.silence) * 1000, bug);
  results[name] = finding;
  if (values.results) save(values.results, results);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  console.log(`${name.padEnd(50)} ${seconds.padStart(5)} s  ${finding?.how ?? "SURVIVES"}`);
  if (finding?.how === "check") save(PLACES_CACHE, Object.assign(lastPlaces, { [cacheKeyOf(bug)]: finding.at }));
}

async function passesWithoutBugs(found: readonly Mutation[]): Promise<boolean> {
  let passes = true;
  await shareOut(new Map(found.map((bug) => [finderOf(bug), bug])), async (hunter, [finder, bug]) => {
    const sharing = found.filter((other) => finderOf(other) === finder);
    const places = [...new Set(sharing.map(({ name }) => results[name]?.at ?? ""))];
    const suite = suiteOf(bug);
    const search = suite
      ? { suite, seeds: places.map(Number) }
      : { file: finder, titles: places.includes("") ? [] : places };
    const finding = await hunter.hunt(search, SEARCH_MS_MAX);
    if (!finding) return;
    console.log(`FAILS without a bug: ${described(bug, finding)}`);
    passes = false;
  });
  return passes;
}

async function main(): Promise<boolean> {
  const bugs = chosen();
  for (let left = Number(values.workers); left > 0; left--) hunters.push(new Hunter());
  const pending = bugs.filter(({ name }) => !isFound(results[name]));
  await shareOut(pending, plant);
  const found = bugs.filter(({ name }) => isFound(results[name]));
  const unchecked = bugs.filter(({ name }) => results[name]?.how !== "check");
  for (const bug of unchecked) console.log(`${bug.name}: ${described(bug, results[bug.name])}`);
  console.log(`${found.length} of ${bugs.length} bugs found, ${bugs.length - unchecked.length} by a check`);
  return (values["no-control"] || (await passesWithoutBugs(found))) && found.length === bugs.length;
}

process.once("exit", () => {
  for (const hunter of hunters) hunter.close();
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => process.exit(130));
if (values.help) console.log(USAGE);
process.exit(values.help || (await main()) ? 0 : 1);
