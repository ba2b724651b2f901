// Tier: system
/** A full disk (protocol section 8): a real one, a small tmpfs, where mounting is permitted. */
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { StatusDocument } from "../../../protocol/status.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { damage, expectRecords, type Filled, filledCluster, write } from "../../support/lost-data.ts";
import { SOAK } from "../../support/soak.ts";

const DISK = "160m";
const LEFT_BYTES = 6 * 1024 * 1024;
const SKIPPED = mountProblem();

/** Why nothing can be mounted here, or null. */
function mountProblem(): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "only root can mount a tmpfs";
  const folder = join(process.cwd(), "node_modules", ".quorate-tmpfs-try");
  try {
    execFileSync("mkdir", ["-p", folder]);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "quorate-try", folder], { stdio: "pipe" });
    execFileSync("umount", [folder], { stdio: "pipe" });
    return null;
  } catch (error) {
    return `mount -t tmpfs: ${error instanceof Error ? error.message.split("\n")[0] : String(error)}`;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

interface SmallDisk {
  /** The data directory on this disk. */
  readonly data: string;
  /** Writes a filler file that leaves `leftBytes` free. */
  fill(leftBytes: number): void;
  /** Removes the filler file. */
  empty(): void;
}

/** A cluster, some of whose replicas have their data on small disks of their own. */
async function onSmallDisks<const R extends readonly number[]>(
  replicas: R,
): Promise<{ filled: Filled; disks: { [K in keyof R]: SmallDisk } }> {
  const folder = temporaryFolder();
  const diskOf = (replica: number): string => join(folder, `disk-${replica}`);
  for (const replica of replicas) {
    execFileSync("mkdir", [diskOf(replica)]);
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${DISK},mode=700`, "quorate-test", diskOf(replica)]);
    onTestFinished(() => void execFileSync("umount", ["--lazy", diskOf(replica)]));
  }
  const filled = await filledCluster({
    records: 200,
    together: 50,
    settings: { diskReserveBytes: 0 },
    start: async (cluster) => {
      for (const replica of replicas) {
        const data = join(diskOf(replica), "data");
        execFileSync("cp", ["-a", join(cluster.home(replica), "data"), data]);
        const config = join(cluster.home(replica), "node.yaml");
        writeFileSync(config, readFileSync(config, "utf8").replace("dataDir: data", `dataDir: ${data}`));
      }
      await cluster.startAll();
    },
  });
  const disks = replicas.map((replica): SmallDisk => {
    const ballast = join(diskOf(replica), "ballast");
    const fill = (leftBytes: number): void => {
      const { bavail, bsize } = statfsSync(diskOf(replica));
      writeFileSync(ballast, new Uint8Array(bavail * bsize - leftBytes));
    };
    return { data: join(diskOf(replica), "data"), fill, empty: () => rmSync(ballast) };
  });
  return { filled, disks: disks as { [K in keyof R]: SmallDisk } };
}

function waitForDiskFull(
  { cluster }: Filled,
  replica: number,
  between: () => Promise<void> = async () => undefined,
): Promise<StatusDocument> {
  return eventually(async () => {
    await between();
    const status = await cluster.status(replica);
    return status.state === "disk full" ? status : null;
  });
}

/** Expects replica 3 to resume by itself, now that its disk has free space. */
async function expectResumes(filled: Filled): Promise<void> {
  const { cluster } = filled;
  const { alarms } = await cluster.votes(3);
  expect(alarms.map(({ code }) => code)).not.toContain("DISK_FULL");
  await write(filled, 100);
  await cluster.agreement();
  await expectRecords(filled, { recovered: 3, down: [0] });
}

test("a replica whose disk fills up raises DISK_FULL, and resumes when space is freed", async ({ skip }) => {
  skip(SKIPPED !== null, SKIPPED ?? "");
  const { filled, disks } = await onSmallDisks([3]);
  const [small] = disks;
  const { cluster } = filled;
  small.fill(LEFT_BYTES);
  const { alarms, disk } = await waitForDiskFull(filled, 3, () => write(filled, 200));
  expect(alarms.map(({ code }) => code)).toContain("DISK_FULL");
  expect(disk.low).toBe(true);
  expect(disk.journalBytes).toBeGreaterThan(0);
  await eventually(() =>
    expect(cluster.log(3).map(({ msg }) => String(msg))).toContainEqual(expect.stringContaining("the disk is full")),
  );
  // The other replicas keep serving writes.
  await write(filled, 100);
  small.empty();
  await expectResumes(filled);
});

if (SOAK)
  test("a replica started on a full disk raises DISK_FULL, is live but not ready, and resumes when space is freed", async ({
    skip,
  }) => {
    skip(SKIPPED !== null, SKIPPED ?? "");
    const { filled, disks } = await onSmallDisks([3]);
    const [small] = disks;
    const { cluster } = filled;
    await cluster.kill(3, "SIGKILL");
    small.fill(0);
    await cluster.startOne(3);
    const { alarms } = await waitForDiskFull(filled, 3);
    expect(alarms.map(({ code }) => code)).toContain("DISK_FULL");
    expect((await cluster.http(3, "/livez")).code).toBe(200);
    expect((await cluster.http(3, "/readyz")).code).toBe(503);
    await write(filled, 100);
    small.empty();
    await expectResumes(filled);
  });

if (SOAK)
  test("a replica with a damaged state store and a full disk completes the repair when space is freed", async ({
    skip,
  }) => {
    skip(SKIPPED !== null, SKIPPED ?? "");
    const { filled, disks } = await onSmallDisks([3]);
    const [small] = disks;
    const { cluster } = filled;
    await write(filled, 2_000);
    await cluster.kill(3, "SIGTERM");
    damage(small.data, "state");
    small.fill(1024 * 1024);
    await cluster.startOne(3);
    await waitForDiskFull(filled, 3);
    await write(filled, 100);
    small.empty();
    await expectResumes(filled);
    const { alarms } = await cluster.status(3);
    expect(alarms.find(({ code }) => code === "REPAIRED")?.detail).toContain("does not match its checksum");
  });

if (SOAK)
  test("with more than f disks full, reads succeed and writes fail until space is freed", async ({ skip }) => {
    skip(SKIPPED !== null, SKIPPED ?? "");
    const { filled, disks } = await onSmallDisks([2, 3]);
    const { cluster } = filled;
    for (const small of disks) small.fill(LEFT_BYTES);
    const kv = await cluster.connect({ timeoutMs: 2_000 });
    let last = 0;
    const writing = async (): Promise<void> => {
      // The last puts time out, because no quorum is left to order them.
      const [mark] = await Promise.allSettled([
        kv.put("last", "one"),
        ...Array.from({ length: 50 }, () => kv.put("filling", "x".repeat(20_000))),
      ]);
      if (mark.status === "fulfilled") last = Number(mark.value.revision);
    };
    await waitForDiskFull(filled, 2, writing);
    await waitForDiskFull(filled, 3, writing);
    const reading = await cluster.connect({ timeoutMs: 20_000 });
    for (const index of ["000000", "000199"]) expect((await reading.get(`record/${index}`))?.value).toMatch(/^\d+:x/);
    expect(Number((await reading.get("last"))?.modRevision)).toBeGreaterThanOrEqual(last);
    await expect(kv.delete("last")).rejects.toThrow();
    for (const small of disks) small.empty();
    await cluster.votes(2);
    await cluster.votes(3);
    await write(filled, 100);
    await cluster.agreement();
    await expectRecords(filled, { recovered: 3, down: [0] });
  });
