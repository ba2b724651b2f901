/** The groups of tests, which are vitest's projects (docs/internals/testing.md). Every test file is in exactly one. */
import { readFileSync } from "node:fs";
import { SOAK } from "../support/soak.ts";

export interface Group {
  readonly name: string;
  readonly include: string[];
  readonly exclude: string[];
  /** Groups run in this order, so that no search competes with a real cluster. Those with the same number run together. */
  readonly order: number;
  readonly maxWorkers: number;
}

const testsIn = (...folders: string[]): string[] => folders.map((folder) => `test/${folder}/**/*.test.ts`);
const files = (...names: string[]): string[] => names.map((name) => `test/${name}.test.ts`);

/** Unit tests that take more than about 0.8 s on a 2 GHz core. `QUORATE_TEST_SLOWEST=20 npm test` shows candidates. */
export const SLOW_UNITS: string[] = readFileSync(new URL("slow-units.txt", import.meta.url), "utf8")
  .split(/\s+/)
  .flatMap((name) => (name === "" ? [] : files(`unit/${name}`)));

/** Tests that need other programs: old releases, etcd, Go, Helm, a browser, nginx, promtool or Spin. */
export const EXTERNAL: string[] = [
  ...testsIn("model", "system/releases", "system/console", "system/etcd", "system/proofs"),
  ...files(
    "component/repository/alerts",
    "system/clients/browser",
    "system/clients/exactly-once",
    "system/governance/founding",
    "system/governance/several-parties",
    "system/operations/from-afar",
    "system/operations/two-ports",
    "system/packaging/deploy",
    "system/packaging/key-directory",
  ),
];

/** Real clusters that only the soak runs, like those in `test/soak/`. For most, the gate tests the same logic in process or with another release. */
const SOAK_ONLY: string[] = files(
  "system/byzantine/leaders-in-turn",
  "system/capacity/heap-full",
  "system/clients/counter",
  "system/governance/several-parties",
  "system/membership/addresses",
  "system/membership/sizes",
  "system/packaging/key-directory",
  "system/recovery/bad-sectors",
  "system/recovery/import-demo",
  "system/recovery/restart",
  "system/releases/removed-release",
  "system/releases/upgrade-by-proposal",
  "system/releases/upgrade-from-level-0",
  "system/releases/upgrade-from-level-5",
  "system/releases/upgrade-from-level-6",
);
export const LEFT_OUT: string[] = SOAK ? [] : SOAK_ONLY;

/** The soak runs these alone: the model's large bounds take several GB, and each call that times out slows etcd's validators down. `node` needs npm's registry. */
export const SOAK_GROUPS: readonly Group[] = SOAK
  ? [
      { name: "model", include: testsIn("model"), exclude: [], order: 4, maxWorkers: 1 },
      { name: "etcd", include: files("soak/etcd-robustness"), exclude: [], order: 5, maxWorkers: 1 },
      { name: "node", include: files("soak/node-versions"), exclude: [], order: 6, maxWorkers: 1 },
    ]
  : [];
const ELSEWHERE = [...LEFT_OUT, ...SOAK_GROUPS.flatMap(({ include }) => include)];

/** Tests that often wait get a third worker. */
export const GROUPS: readonly Group[] = [
  { name: "smoke", include: testsIn("smoke"), exclude: [], order: 1, maxWorkers: 2 },
  { name: "unit", include: testsIn("unit", "scenario"), exclude: SLOW_UNITS, order: 1, maxWorkers: 2 },
  { name: "slow-unit", include: SLOW_UNITS, exclude: [], order: 1, maxWorkers: 2 },
  { name: "simulation", include: testsIn("simulation", "fuzz"), exclude: [], order: 1, maxWorkers: 2 },
  { name: "component", include: testsIn("component"), exclude: EXTERNAL, order: 2, maxWorkers: 3 },
  {
    name: "system",
    include: testsIn("system", ...(SOAK ? ["soak"] : [])),
    exclude: [...EXTERNAL, ...ELSEWHERE],
    order: 2,
    maxWorkers: 3,
  },
  { name: "external", include: EXTERNAL, exclude: ELSEWHERE, order: 2, maxWorkers: 3 },
  // `npm run test:deploy` builds the image for these, and gives them a network.
  ...(process.env.QUORATE_TEST_IMAGE
    ? [{ name: "deploy", include: testsIn("deploy"), exclude: [], order: 3, maxWorkers: 3 }]
    : []),
];
