// Tier: external
/** A real replica that signs two WRITEs is named in a file, which `kv verify` checks (protocol section 12). */
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { bundled } from "../../support/bundled.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { compiled, run } from "../../support/programs.ts";

const LIAR = await bundled(new URL("../../support/lying-replica.ts", import.meta.url));

test("an equivocating replica is named in an evidence file that kv verify accepts, and the alarm lasts until the file is removed", async () => {
  const cluster = await TestCluster.start({ liar: { replica: 3, program: LIAR, args: ["--lies", "votes"] } });
  const kv = await cluster.connect();
  const alarm = async () => (await cluster.status(1)).alarms.find(({ code }) => code === "CONTRADICTION") ?? null;
  // The liar sends two valid WRITEs in one ballot of seven.
  const writeAndCheck = () => kv.put("a", "1", { timeoutMs: 60_000 }).then(alarm);
  const { detail } = await eventually(writeAndCheck, { what: "the alarm", everyMs: 20, timeoutMs: 150_000 });
  expect(detail).toMatch(/^replica 3 signed two different votes .* evidence\/0-3 /);
  expect(await cluster.metric(1, "quorate_contradiction", 'replica="3"')).toBe(1);

  await cluster.kill(3, "SIGKILL");
  await cluster.kill(1, "SIGTERM");
  await cluster.startOne(1);
  await eventually(alarm);
  const folder = join(cluster.home(1), "data/evidence");
  expect(readdirSync(folder)).toEqual(["0-3"]);

  const kept = join(cluster.folder, "kept");
  renameSync(join(folder, "0-3"), kept);
  await eventually(async () => (await alarm()) === null);
  const verify = ["verify", kept, "--cluster", join(cluster.directory, "cluster.json")];
  const { code, stdout } = await run(compiled("cli/main"), verify);
  expect(stdout).toMatch(/is valid evidence.*\nfaulty +replica 3, key /);
  expect(code).toBe(0);
  const { files } = JSON.parse((await run(compiled("cli/main"), [...verify, "-o", "json"])).stdout);
  expect(files).toMatchObject([{ valid: true, type: "votes", current: true, culprit: { replica: 3 }, keyKnown: true }]);
}, 300_000);
