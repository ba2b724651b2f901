// Tier: system, soak only
/**
 * Unreadable sectors (EIO, SIGBUS): the replica repairs itself from its peers, with at most one restart by its
 * supervisor (docs/internals/formats.md, "Damage, a full disk, or the system").
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../../support/cluster.ts";
import { dataOf, expectRecords, type Filled, filledCluster, largestTable, write } from "../../support/lost-data.ts";
import { SOAK, variants } from "../../support/soak.ts";

const DISK_BYTES = 64 * 1024 * 1024;
/** The part that stays readable, which holds the file system's metadata. */
const GOOD_BYTES = 1024 * 1024;
const STORES = variants(["journal"], ["state"]);

/** Restarts replica 3, so that LevelDB flushes its logs into tables and no values are in memory. */
async function filledWithTables(): Promise<Filled> {
  const filled = await filledCluster({ records: 2_000, together: 32 });
  await filled.cluster.kill(3, "SIGTERM");
  await filled.cluster.startOne(3);
  await filled.cluster.votes(3);
  return filled;
}

/** A loop device that can be truncated. Reads beyond its new end fail, as on bad sectors. */
class FailingDisk {
  readonly folder: string;
  readonly #image: string;
  readonly #device: string;

  constructor() {
    const parent = temporaryFolder();
    this.folder = join(parent, "disk");
    this.#image = join(parent, "image");
    mkdirSync(this.folder);
    writeFileSync(this.#image, "");
    truncateSync(this.#image, DISK_BYTES);
    execFileSync("mkfs.ext4", ["-q", "-b", "4096", "-O", "^has_journal", this.#image], { stdio: "pipe" });
    this.#device = execFileSync("losetup", ["-f", "--show", this.#image], { encoding: "utf8" }).trim();
    try {
      execFileSync("mount", [this.#device, this.folder], { stdio: "pipe" });
    } catch (error) {
      execFileSync("losetup", ["-d", this.#device]);
      throw error;
    }
  }

  fail(): void {
    execFileSync("sync", ["-f", this.folder]);
    truncateSync(this.#image, GOOD_BYTES);
    execFileSync("losetup", ["-c", this.#device]);
    // Otherwise reads would be served from the page cache.
    writeFileSync("/proc/sys/vm/drop_caches", "1");
  }

  remove(): void {
    execFileSync("umount", ["--lazy", this.folder]);
    execFileSync("losetup", ["-d", this.#device]);
  }
}

/** Why a FailingDisk cannot be created here, or null. */
function diskProblem(): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "only root can mount a disk";
  try {
    new FailingDisk().remove();
    return null;
  } catch (error) {
    return error instanceof Error ? (error.message.split("\n")[0] ?? "") : String(error);
  }
}

async function expectRepaired(filled: Filled, store: string): Promise<void> {
  const { alarms } = await filled.cluster.votes(3);
  expect(
    alarms
      .filter(({ code }) => code === "REPAIRED")
      .map(({ detail }) => detail)
      .join(),
  ).toContain(`the ${store} store`);
  await write(filled, 100);
  await expectRecords(filled, { recovered: 3, down: [0] });
}

test.for(STORES)(
  "a replica that starts with a LevelDB table of its %s store on bad sectors repairs the store without another restart",
  async (store, { skip }) => {
    const problem = diskProblem();
    skip(problem !== null, problem ?? "");
    const filled = await filledWithTables();
    const { cluster } = filled;
    await cluster.kill(3, "SIGTERM");
    const disk = new FailingDisk();
    onTestFinished(() => disk.remove());
    const table = largestTable(dataOf(filled, 3), store);
    const moved = join(disk.folder, "table");
    copyFileSync(table, moved);
    rmSync(table);
    symlinkSync(moved, table);
    disk.fail();
    expect(() => copyFileSync(moved, `${moved}-again`)).toThrow("EIO");
    await cluster.startOne(3);
    await expectRepaired(filled, store);
  },
);

if (SOAK)
  test.runIf(process.platform === "linux").each(STORES)(
    "a running replica whose %s table becomes unreadable recovers after at most one restart",
    async (store) => {
      const filled = await filledWithTables();
      const { cluster } = filled;
      const server = cluster.server(3);
      // LevelDB maps its tables into memory, so the next access to this one raises SIGBUS, as a bad sector would.
      truncateSync(largestTable(dataOf(filled, 3), store), 0);
      const kv = await cluster.connect();
      const noticed = async () => {
        const status = await cluster.status(3).catch(() => null);
        return server.ended || status?.alarms.some(({ code }) => code === "REPAIRED");
      };
      // If the running replica never reads the table, the next start detects the damage.
      for (let round = 0; round < 3 && !(await noticed()); round++) {
        for await (const { key } of kv.range({ prefix: "record/" })) expect(key).toContain("record/");
        await write(filled, 300);
      }
      if (!(await noticed())) await cluster.kill(3, "SIGTERM");
      if (server.ended) await cluster.startOne(3);
      await expectRepaired(filled, store);
    },
  );
