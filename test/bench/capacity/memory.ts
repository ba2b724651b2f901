/**
 * The anonymous resident memory of the largest replica, with 10,000 small keys: after puts and gets on 100 connections,
 * after puts of 1,000 clients on 50, and when it is idle again.
 *
 *   npm run bench -- memory --seconds 60 --idle 40
 */
import { setTimeout as sleep } from "node:timers/promises";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import { memoryOf } from "../harness/recovery-watch.ts";
import { measuredBy } from "../load/bench-once.ts";

const MINUTES_MAX = 60;
const MIB_MAX = 220;
const LOADS = [
  { name: "own-puts", clients: 100, connections: 100, mix: "put=1" },
  { name: "own-gets", clients: 100, connections: 100, mix: "get=1" },
  { name: "shared puts", clients: 1_000, connections: 50, mix: "put=1" },
] as const;

await evaluate("memory", MINUTES_MAX, async () => {
  const { seconds, idle, json } = numbersFrom({ seconds: 60, idle: 40 });
  const findings = new Findings();
  const options = { replicas: 4, requestTimeoutMs: 2_000, server: programsIn("dist").server };
  await BenchCluster.during(options, async (cluster) => {
    const check = (when: string): void => {
      const mib = [...memoryOf(cluster).values()].map((bytes) => Math.round(bytes / 2 ** 20));
      findings.require(`MiB ${when}`, `<= ${MIB_MAX}`, mib.join(", "), mib.length > 0 && Math.max(...mib) <= MIB_MAX);
    };
    check("at the start");
    for (const load of LOADS) {
      const { opsPerSecond } = await measuredBy(cluster.clusterPath, { ...load, seconds, warmup: 0 }, [
        "--mix",
        load.mix,
      ]);
      check(`after ${load.name}, ${Math.round(opsPerSecond)} a second`);
    }
    await sleep(idle * 1_000);
    check(`after ${idle} s without load`);
  });
  conclude(findings, json);
});
