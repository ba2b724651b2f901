/**
 * Stopped clusters with the data of an old release: a stored sample, or data that the release writes now. Both have the
 * same files.
 */

import { execFileSync } from "node:child_process";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { occupy, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { run } from "../../support/programs.ts";
import { randomBytes } from "../../support/random.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { type Release, SAMPLES } from "../../support/released-cache.ts";
import { RELEASE, RELEASES, releasedSdk } from "../../support/released-package.ts";
import { SOAK } from "../../support/soak.ts";

const CHECKPOINT_PERIOD = 128;

/** A port next to those of the stored clusters, used as a lock: only its holder may start them. */
const LOCK_PORT: Readonly<Record<Release, Record<Mode, number>>> = {
  [RELEASE.v0_1_0_level0]: { bft: 31_899, cft: 31_999 },
  [RELEASE.v0_1_0_level5]: { bft: 31_699, cft: 31_799 },
  [RELEASE.v0_2_0]: { bft: 31_499, cft: 31_599 },
  [RELEASE.v0_3_0]: { bft: 31_299, cft: 31_399 },
  [RELEASE.v0_4_0]: { bft: 31_099, cft: 31_199 },
  [RELEASE.v0_5_0]: { bft: 30_899, cft: 30_999 },
  [RELEASE.v0_6_0]: { bft: 30_699, cft: 30_799 },
  [RELEASE.v0_7_0]: { bft: 30_499, cft: 30_599 },
  [RELEASE.v0_8_0]: { bft: 30_299, cft: 30_399 },
  [RELEASE.v0_8_0_level11]: { bft: 30_299, cft: 30_399 },
  [RELEASE.v0_9_0]: { bft: 30_299, cft: 30_399 },
};

export const stampsOptionOf = (release: Release): string[] =>
  release === RELEASE.v0_1_0_level0 || release === RELEASE.v0_1_0_level5 ? [] : ["--stamps"];

/** The stored cluster of a mode, on the ports that it was founded with; nothing runs yet. */
export async function storedCluster(release: Release, mode: Mode): Promise<TestCluster> {
  const lock = () =>
    occupy(LOCK_PORT[release][mode]).then(
      () => true,
      () => null,
    );
  await eventually(lock, { what: "another test run that uses the stored cluster", timeoutMs: 100_000, everyMs: 500 });
  const folder = temporaryFolder();
  execFileSync("tar", ["-xzpf", join(SAMPLES.path, `${release}-${mode}.tgz`), "-C", folder]);
  renameSync(join(folder, mode), join(folder, "cluster"));
  return TestCluster.over(folder);
}

async function writeKeys(release: Release, cluster: TestCluster): Promise<void> {
  const { connect, bytes, op } = releasedSdk(release);
  const client = await connect({ cluster: cluster.clusterPath, codec: bytes, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  for (let put = 0; put <= CHECKPOINT_PERIOD; put++) await client.put(`user/${put % 50}`, Buffer.from(`name ${put} é`));
  await client.put("user/0001", randomBytes(20));
  await client.put(Uint8Array.of(0, 255, 128), randomBytes(20));
  await client.put("large", randomBytes(200_000));
  await client.delete("user/8");
  if (release !== RELEASE.v0_1_0_level0) {
    await client
      .txn()
      .do(op.put("txn", randomBytes(20)), op.delete("user/9"))
      .commit();
  }
  await client.close();
}

/** Uses only the release's own server, `kv` and SDK. */
export async function writtenCluster(release: Release, mode: Mode): Promise<TestCluster> {
  const released = releasedPrograms(release);
  const replicas = mode === "bft" ? 4 : 3;
  const basePort = await freeBasePort(replicas);
  const cluster = await clusterMadeBy(released, {
    mode,
    replicas,
    basePort,
    checkpointPeriod: CHECKPOINT_PERIOD,
    clients: "listed",
  });
  const kv = async (...args: string[]): Promise<string> => {
    const options = ["--cluster", cluster.clusterPath, "--timeout", "60s", "-o", "json"];
    const { code, stdout, stderr } = await run(released.kv, [...options, ...args], { cwd: cluster.directory });
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const save = (name: string, text: string): void => writeFileSync(join(cluster.directory, name), text);
  await Promise.all(cluster.ids.map((id) => cluster.startOne(id, { program: released.server })));
  save("alice.pub", await kv("client-key", "alice.key"));
  await writeKeys(release, cluster);
  await kv("client", "grant", "--key-file", "alice.pub", "--read", "user/", "--write", "alice/");
  await kv("snapshot", "save", "backup.qsnap");
  await kv("put", "after-snapshot", "x");
  const stamps = stampsOptionOf(release);
  save("entries.jsonl", await kv("range", ...stamps));
  if (release !== RELEASE.v0_1_0_level0) save("history-user-7.jsonl", await kv("history", "user/7", ...stamps));
  await cluster.agreement();
  await cluster.killAll("SIGTERM");
  return cluster;
}

/** The gate opens the data of the oldest and the newest release. */
export const CHECKED_RELEASES = RELEASES.filter((_, at) => SOAK || at === 0 || at === RELEASES.length - 1);
