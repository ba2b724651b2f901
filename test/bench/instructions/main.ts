/**
 * Counts the instructions per operation of client, leader and follower, and fails if one is 2% above its recorded
 * count. It needs Linux, cc and valgrind, and takes about ten minutes. Other work on the machine does not change the
 * counts.
 *
 *   npm run bench -- instructions
 *   npm run bench -- instructions --record        writes the counts to recorded.json
 *   npm run bench -- instructions COMMIT          compares with a commit, or the folder of a built checkout
 *   npm run bench -- instructions --cpu           adds the CPU time of the same workloads on a free-running cluster
 *   npm run bench -- instructions --profiles DIR  keeps callgrind's files, for callgrind_annotate; this adds up to 1%
 *
 * Counts depend on Node.js, the processor's kind and the gateway. Where these differ from the record, the commit that
 * last changed the record is counted too.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { whyNoUws } from "../../../server/network/gateway/uws.ts";
import { conclude, evaluate } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import { type Release, takePlace, withRival } from "../speed/rivals.ts";
import { compareCounts } from "./comparison.ts";
import { countInstructions, measureCpuTime } from "./counted-cluster.ts";
import type { Figures } from "./workloads.ts";

const MINUTES_MAX = 60;
const RECORD = fileURLToPath(new URL("recorded.json", import.meta.url));

async function findBaseline(place: string | undefined, platform: string): Promise<Figures> {
  const recorded = JSON.parse(readFileSync(RECORD, "utf8")) as { platform: string; counts: Figures };
  if (place === undefined && recorded.platform === platform) return recorded.counts;
  const rival = place ?? execFileSync("git", ["log", "-1", "--format=%h", "--", RECORD], { encoding: "utf8" }).trim();
  return await withRival(rival, ([release]) => countInstructions((release as Release).server));
}

await evaluate("instructions", MINUTES_MAX, async () => {
  const place = takePlace();
  const { record, cpu, profiles } = parseArgs({
    options: { record: { type: "boolean" }, cpu: { type: "boolean" }, profiles: { type: "string" } },
  }).values;
  const platform = `Node.js ${process.version}, ${process.arch}, ${(await whyNoUws()) ? "ws" : "uWebSockets.js"}`;
  const { server } = programsIn("dist");
  const counting = countInstructions(server, profiles && resolve(profiles));
  const [counts, baseline] = await Promise.all([counting, record && !place ? counting : findBaseline(place, platform)]);
  if (record) writeFileSync(RECORD, `${JSON.stringify({ platform, counts }, null, 2)}\n`);
  console.log(platform);
  conclude(compareCounts({ counts, baseline, cpuUs: cpu ? await measureCpuTime(server) : {} }), false);
});
