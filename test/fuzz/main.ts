/**
 * `npm run fuzz -- SECONDS [FIRST_SEED] [--trace]` tries one seed after the other. With 0 seconds it replays only the
 * first.
 */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { bundled, NODE_OPTIONS } from "../simulation/bundled.ts";

const { script, remove } = await bundled(new URL("search.ts", import.meta.url));
const { status } = spawnSync(process.execPath, [...NODE_OPTIONS, fileURLToPath(script), ...process.argv.slice(2)], {
  stdio: "inherit",
});
remove();
process.exitCode = status ?? 1;
