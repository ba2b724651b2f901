/**
 * `npm run soak [-- STAGE...]`: the checks that are too slow or too random for CI. A failed stage does not stop the
 * later ones.
 */
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";

const seed = process.env.QUORATE_TEST_SEED ?? String(randomInt(1_000_000_000));
const tier = (...groups: string[]): string => `npx vitest run ${groups.map((name) => `--project ${name}`).join(" ")}`;

const STAGES: Readonly<Record<string, string>> = {
  unit: tier("smoke", "unit", "slow-unit"),
  component: tier("component"),
  simulation: tier("simulation"),
  system: tier("system"),
  external: tier("external"),
  model: tier("model"),
  etcd: tier("etcd"),
  node: tier("node"),
  seeds: `npm run sim -- --from ${seed} --seeds 300`,
  distant: `npm run sim -- --from ${seed} --seeds 50 --distant`,
  recovery: `npm run sim -- --recovery --from ${seed} --seeds 1000`,
  members: `npm run sim -- --members --from ${seed} --seeds 1000`,
  donors: `npm run sim -- --donors --from ${seed} --seeds 1000`,
  locks: `npm run sim -- --locks --from ${seed} --seeds 1000`,
  cores: `npm run sim -- --core --from ${seed} --seeds 300`,
  policy: `npm run sim -- --core --random-policy --from ${seed} --seeds 1000`,
  late: `npm run sim -- --late-replica --from ${seed} --seeds 1000`,
  progress: `npm run sim -- --progress --from ${seed} --seeds 300 --mutate 120`,
  overload: "npm run sim -- --overload",
  instructions: "npm run bench -- instructions",
  memory: "npm run bench -- long-run",
  fuzz: `npm run fuzz -- 60 ${seed}`,
  "fuzz-twin": `npm run fuzz -- 120 ${seed} --oracle twin`,
  "fuzz-cpu": `npm run fuzz -- 600 ${seed} --oracle cpu`,
  "fuzz-heap": `npm run fuzz -- 300 ${seed} --oracle heap`,
  "fuzz-sustained": `npm run fuzz -- 300 ${seed} --oracle sustained`,
  "planted-bugs": "npm run planted-bugs",
};

const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(STAGES);
if (chosen.some((name) => !Object.hasOwn(STAGES, name))) {
  console.error(`usage: npm run soak -- [${Object.keys(STAGES).join("] [")}]`);
  process.exit(2);
}

const env = { ...process.env, QUORATE_TEST_SOAK: "1", QUORATE_TEST_SEED: seed };
const failed = chosen.filter((name) => {
  console.log(`soak: ${name}, seed ${seed}`);
  return spawnSync(STAGES[name] as string, { shell: true, stdio: "inherit", env }).status !== 0;
});
console.log(`soak: ${chosen.length - failed.length} of ${chosen.length} stages passed`);
if (failed.length > 0) {
  console.log(`repeat with: QUORATE_TEST_SEED=${seed} npm run soak -- ${failed.join(" ")}`);
  process.exitCode = 1;
}
