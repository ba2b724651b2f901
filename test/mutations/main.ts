/**
 * `npm run planted-bugs`: plants one bug after the other in a copy of the tree and demands that a seed or a test finds each. Then the
 * tree as it is must pass these seeds and tests: else their failure would say nothing. Exits 1 when a bug survives, or when the tree
 * fails without one.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SEARCH_MS_MAX } from "../support/soak.ts";
import { PLANTED_BUGS } from "./all.ts";
import { nameOfPlace, type Outcome, suiteNamed } from "./finding.ts";
import { FoundLast } from "./found-last.ts";
import { Hunter } from "./hunter.ts";
import { type Mutation, SUITES } from "./mutation.ts";
import { inChangedFiles, placesOf } from "./plan.ts";
import { described, type Hunted, lineOf, summaryOf, survives } from "./summary.ts";
import { ROOT } from "./tree.ts";

const USAGE = `npm run planted-bugs -- [options]
  --only A,B,...  these bugs alone
  --changed REV   only the bugs in files that have changed since this commit
  --results FILE  appends each result to this file, and skips the bugs that it lists as found
  --seeds N       how many seeds each bug may survive (default 2000)
  --from S        the first of them (default 1)
  --silence S     a seed or test that takes so many seconds hangs (default 60)
  --workers W     bugs hunted at a time (default 2)
  --suite NAME    hunts every bug in ${SUITES.join(", ")}, whichever suite is expected to find it
  --no-control    does not check that what found a bug passes without it

Each bug is first tried with the seed or test that found it last. found-last.txt keeps these: commit it.`;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    changed: { type: "string" },
    results: { type: "string" },
    seeds: { type: "string", default: "2000" },
    from: { type: "string", default: "1" },
    silence: { type: "string", default: "60" },
    workers: { type: "string", default: "2" },
    suite: { type: "string" },
    "no-control": { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const hunters: Hunter[] = [];
const foundLast = new FoundLast(
  join(import.meta.dirname, "found-last.txt"),
  PLANTED_BUGS.map(({ name }) => name),
);

function chosen(): readonly Mutation[] {
  const names = values.only?.split(",");
  const named = PLANTED_BUGS.filter(({ name }) => !names || names.includes(name));
  if (names && named.length !== names.length) throw new Error(`not all of these are known: ${values.only}`);
  return values.changed === undefined ? named : inChangedFiles(named, values.changed, ROOT);
}

function earlierOutcomes(): Map<string, Outcome> {
  const text = values.results !== undefined && existsSync(values.results) ? readFileSync(values.results, "utf8") : "";
  const outcomes = text.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as Outcome]));
  return new Map(outcomes.map((outcome) => [outcome.name, outcome]));
}

async function shareOut<T>(jobs: readonly T[], work: (hunter: Hunter, job: T) => Promise<void>): Promise<void> {
  const queue = [...jobs];
  await Promise.all(
    hunters.map(async (hunter) => {
      for (let job = queue.shift(); job; job = queue.shift()) await work(hunter, job);
    }),
  );
}

async function plant(hunter: Hunter, mutation: Mutation): Promise<Outcome> {
  const { name } = mutation;
  const suite = suiteNamed(values.suite ?? mutation.suite);
  const expected = suite === mutation.suite;
  const last = expected ? foundLast.get(name) : undefined;
  const places = placesOf(mutation, { suite, from: Number(values.from), seeds: Number(values.seeds), last });
  const startedMs = performance.now();
  const finding = await hunter.hunt({ suite, places, silenceMs: Number(values.silence) * 1000 }, mutation);
  const outcome = { name, suite, finding, seconds: (performance.now() - startedMs) / 1000 };
  if (finding && expected) foundLast.set(name, finding.place);
  if (values.results !== undefined) appendFileSync(values.results, `${JSON.stringify(outcome)}\n`);
  console.log(lineOf({ mutation, outcome }));
  return outcome;
}

async function passesWithoutBugs(all: readonly Hunted[]): Promise<boolean> {
  let clean = true;
  await shareOut(SUITES, async (hunter, suite) => {
    const found = all.flatMap(({ outcome }) => (outcome.suite === suite && outcome.finding?.place) || []);
    const places = [...new Map(found.map((place) => [nameOfPlace(place), place])).values()];
    if (places.length === 0) return;
    const finding = await hunter.hunt({ suite, places, silenceMs: SEARCH_MS_MAX });
    console.log(`without a bug: ${suite} ${finding ? `FAILS: ${described(finding)}` : `passes all ${places.length}`}`);
    if (finding) clean = false;
  });
  return clean;
}

async function main(): Promise<boolean> {
  const mutations = chosen();
  const earlier = earlierOutcomes();
  for (let left = Number(values.workers); left > 0; left--) hunters.push(new Hunter());
  const all: Hunted[] = [];
  await shareOut(mutations, async (hunter, mutation) => {
    const outcome = earlier.get(mutation.name);
    const settled = outcome && !survives({ mutation, outcome });
    all.push({ mutation, outcome: settled ? outcome : await plant(hunter, mutation) });
  });
  console.log(`\n${summaryOf(all)}`);
  const clean = values["no-control"] || (await passesWithoutBugs(all));
  return clean && !all.some(survives);
}

process.once("exit", () => {
  for (const hunter of hunters) hunter.close();
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => process.exit(130));
if (values.help) console.log(USAGE);
process.exit(values.help || (await main()) ? 0 : 1);
