/** Clusters and clients of the released packages, for tests of upgrades. Everything started or unpacked ends with the test. */
import { renameSync } from "node:fs";
import { join } from "node:path";
import type { Mode } from "../../protocol/ordering/view.ts";
import { occupy, TestCluster, temporaryFolder, until } from "./cluster.ts";
import { Program, run } from "./programs.ts";
import { RELEASED, type Release, type ReleasedPrograms, unpack, unpackedPackage } from "./released-package.ts";

export function releasedPrograms(release?: Release): ReleasedPrograms {
  return unpackedPackage(temporaryFolder(), release);
}

/** A port beside those of the stored clusters: who holds it may start them. */
const LOCK_PORT: Readonly<Record<Release, Record<Mode, number>>> = {
  "3b6550c": { bft: 31_899, cft: 31_999 },
  ec15e44a: { bft: 31_699, cft: 31_799 },
  b39d6f0e: { bft: 31_499, cft: 31_599 },
};

/** The stored cluster of a mode, on the ports that it was founded with; nothing runs yet. */
export async function storedCluster(release: Release, mode: Mode): Promise<TestCluster> {
  const lock = () =>
    occupy(LOCK_PORT[release][mode]).then(
      () => true,
      () => null,
    );
  await until(lock, { what: "another test run that uses the stored cluster", timeoutMs: 100_000, everyMs: 500 });
  const folder = temporaryFolder();
  unpack(join(RELEASED, `${release}-${mode}.tgz`), folder);
  renameSync(join(folder, mode), join(folder, "cluster"));
  return TestCluster.over(folder);
}

/** A new cluster, made by the released `kv init`. */
export async function clusterMadeBy(
  released: ReleasedPrograms,
  options: { mode: Mode; replicas: number; basePort: number; checkpointPeriod: number; clients?: "open" | "listed" },
): Promise<TestCluster> {
  const { mode, replicas, basePort, checkpointPeriod, clients } = options;
  const folder = temporaryFolder();
  const sizes = ["--replicas", `${replicas}`, "--base-port", `${basePort}`, "--mode", mode];
  if (clients) sizes.push("--clients", clients);
  const made = await run(released.kv, ["init", "--dir", join(folder, "cluster"), ...sizes]);
  if (made.code !== 0) throw new Error(`kv init of the released package: ${made.stderr}`);
  return TestCluster.over(folder, { checkpointPeriod });
}

/** What `released-client.ts` says at its end. */
export interface ClientReport {
  readonly acknowledged: number;
  /** Of calls whose outcome could not be told, or that were refused. */
  readonly errors: readonly string[];
  /** Writes that were acknowledged and are not there. */
  readonly lost: readonly string[];
}

/** A program with the released SDK, which writes and reads until `stop`. */
export class ReleasedClient {
  readonly #program: Program;

  constructor(released: ReleasedPrograms, cluster: Pick<TestCluster, "clusterPath">, prefix = "released") {
    const program = new URL("released-client.ts", import.meta.url);
    this.#program = new Program(program, [released.sdk.href, cluster.clusterPath, prefix]);
  }

  async stop(): Promise<ClientReport> {
    this.#program.input("");
    const line = await this.#program.line((text) => text.startsWith("{"), 120_000);
    await this.#program.exited;
    return JSON.parse(line) as ClientReport;
  }
}
