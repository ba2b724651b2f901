/** `npm run fuzz -- SECONDS [FIRST_SEED]` tries one seed after the other. With 0 seconds it replays only the first. */
import { fuzz } from "./run.ts";

const [seconds = 60, first = Date.now() % 2 ** 31] = process.argv.slice(2).map(Number);
const endMs = Date.now() + seconds * 1000;
let [seed, executed, failed] = [first, 0, 0];
do {
  try {
    executed += fuzz(seed);
  } catch (error) {
    failed++;
    console.error(`npm run fuzz -- 0 ${seed}\n${(error as Error).stack?.slice(0, 1200)}`);
  }
  seed++;
} while (Date.now() < endMs);
console.log(`${seed - first} seeds from ${first}, ${executed} requests executed, ${failed} seeds failed`);
process.exitCode = failed > 0 ? 1 : 0;
