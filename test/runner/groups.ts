/**
 * The groups of tests, which are vitest's projects (docs/internals/testing.md). A test file states its tier in its
 * first line, as in `// Tier: system` or `// Tier: system, soak only`. A file without that line is a unit test.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { SOAK } from "../support/soak.ts";

/**
 * Groups run in this `order`, so that no search competes with a real cluster; those with the same number run together.
 * Tests that often wait get a third worker. The model's large bounds take several GB, and each call that times out
 * slows etcd's validators down.
 */
const TIERS = {
  smoke: { order: 1, maxWorkers: 2 },
  unit: { order: 1, maxWorkers: 2 },
  "slow-unit": { order: 1, maxWorkers: 2 },
  simulation: { order: 1, maxWorkers: 2 },
  component: { order: 2, maxWorkers: 3 },
  system: { order: 2, maxWorkers: 3 },
  external: { order: 2, maxWorkers: 3 },
  deploy: { order: 3, maxWorkers: 3 },
  model: { order: 4, maxWorkers: 1 },
  etcd: { order: 5, maxWorkers: 1 },
  node: { order: 6, maxWorkers: 1 },
};
type Tier = keyof typeof TIERS;

export interface TestFile {
  readonly path: string;
  readonly tier: Tier;
  readonly soakOnly: boolean;
}

export interface Group {
  readonly name: string;
  readonly include: string[];
  readonly order: number;
  readonly maxWorkers: number;
}

/** @throws Error if the tier is unknown, or is not in the first line */
export function parseTier(path: string, text: string): TestFile {
  const stated = /^\/\/ *tier: *(.*?)(, soak only)? *$/im.exec(text);
  const tier = stated?.[1] ?? "unit";
  if (stated && stated.index > 0) throw new Error(`${path}: the tier must be in the first line`);
  if (!Object.hasOwn(TIERS, tier))
    throw new Error(`${path}: there is no tier "${tier}"; choose from ${Object.keys(TIERS).join(", ")}`);
  return { path, tier: tier as Tier, soakOnly: stated?.[2] !== undefined };
}

const ROOT = join(import.meta.dirname, "../..");

export const TEST_FILES: readonly TestFile[] = readdirSync(join(ROOT, "test"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".test.ts"))
  .map((path) => `test/${path.replaceAll("\\", "/")}`)
  .map((path) => parseTier(path, readFileSync(join(ROOT, path), "utf8")));

export function listGroups({ soak }: { readonly soak: boolean }): Group[] {
  const chooseGroup = ({ tier, soakOnly }: TestFile): Tier | null => {
    // `npm run test:deploy` builds the image for these, and gives them a network.
    if ((soakOnly && !soak) || (tier === "deploy" && !process.env.QUORATE_TEST_IMAGE)) return null;
    return tier === "model" && !soak ? "external" : tier;
  };
  return Object.entries(TIERS).flatMap(([name, settings]) => {
    const include = TEST_FILES.filter((file) => chooseGroup(file) === name).map(({ path }) => path);
    return include.length > 0 ? [{ name, include, ...settings }] : [];
  });
}

export const GROUPS: readonly Group[] = listGroups({ soak: SOAK });
