/** Clusters and clients of the released packages, for tests of upgrades. */

import { join } from "node:path";
import type { Mode } from "../../protocol/ordering/view.ts";
import { bundled } from "./bundled.ts";
import { TestCluster, temporaryFolder } from "./cluster.ts";
import { Program, run } from "./programs.ts";
import { LAST_RELEASE, type ReleasedPrograms, releasedPrograms } from "./released-cache.ts";

export { releasedPrograms } from "./released-package.ts";

const CLIENT = await bundled(new URL("released-client.ts", import.meta.url));

/** A new cluster, made by the released `kv init`. */
export async function clusterMadeBy(
  released: ReleasedPrograms,
  options: {
    mode: Mode;
    replicas: number;
    basePort: number;
    checkpointPeriod: number;
    clients?: "open" | "listed";
    level?: number;
  },
): Promise<TestCluster> {
  const { mode, replicas, basePort, checkpointPeriod, clients, level } = options;
  const folder = temporaryFolder();
  const sizes = ["--replicas", `${replicas}`, "--base-port", `${basePort}`, "--mode", mode];
  if (clients) sizes.push("--clients", clients);
  if (level !== undefined) sizes.push("--level", `${level}`);
  const made = await run(released.kv, ["init", "--dir", join(folder, "cluster"), ...sizes]);
  if (made.code !== 0) throw new Error(`kv init of the released package: ${made.stderr}`);
  return TestCluster.over(folder, { checkpointPeriod, requestTimeoutMs: 2_000 });
}

/** What `released-client.ts` says at its end. */
export interface ClientReport {
  readonly acknowledged: number;
  /** Of calls whose outcome could not be told, or that were refused. */
  readonly errors: readonly string[];
  /** Writes that were acknowledged and are not there. */
  readonly lost: readonly string[];
}

/** A program with the SDK of the last release, which writes and reads until `stop`. */
export class ReleasedClient {
  readonly #program: Program;

  constructor(cluster: Pick<TestCluster, "clusterPath">, prefix = "released") {
    this.#program = new Program(CLIENT, [releasedPrograms(LAST_RELEASE).sdk.href, cluster.clusterPath, prefix]);
  }

  async stop(): Promise<ClientReport> {
    this.#program.input("");
    const line = await this.#program.line((text) => text.startsWith("{"), 120_000);
    await this.#program.exited;
    return JSON.parse(line) as ClientReport;
  }
}
