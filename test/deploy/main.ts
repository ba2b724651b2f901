/**
 * `npm run test:deploy`: builds the image without a container engine, and runs the tests of this folder in a network
 * and a process namespace of their own, so that nothing outlives them. Further arguments go to vitest.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildImage, ROOT } from "./image.ts";
import { BRIDGE } from "./network.ts";

const ISOLATED = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

if (process.getuid?.() !== 0 || spawnSync("unshare", [...ISOLATED, "sh", "-ec", BRIDGE]).status !== 0) {
  console.warn("skipped: running the image needs root on Linux, unshare and iproute2");
  process.exit(0);
}
const folder = mkdtempSync(join(tmpdir(), "quorate-image-"));
try {
  await buildImage(folder);
  const given = process.argv.slice(2);
  const vitest = ["npx", "vitest", "run", "--maxWorkers=1", ...(given.length > 0 ? given : ["test/deploy"])];
  const { status } = spawnSync("unshare", [...ISOLATED, "sh", "-ec", `${BRIDGE}\n"$@"`, "sh", ...vitest], {
    cwd: ROOT,
    stdio: "inherit",
    env: { ...process.env, QUORATE_TEST_IMAGE: folder },
  });
  process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
