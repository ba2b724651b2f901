// Tier: system, soak only
/** Disk space is reclaimed (protocol section 6, "Reclaiming space"). */

import { expect, test } from "vitest";
import { bytes, type Kv } from "../../client/index.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { randomBytes } from "../support/random.ts";

const MIB = 1024 * 1024;
const SOON = { timeoutMs: 150_000, everyMs: 1_000 };

async function write(kv: Kv<Uint8Array>, keyOf: (at: number) => string, count: number, size: number): Promise<void> {
  const value = randomBytes(size);
  for (let at = 0; at < count; at += 50)
    await Promise.all(Array.from({ length: 50 }, (_, i) => kv.put(keyOf(at + i), value)));
}

test("kv compact frees disk space without further writes, and lagging or wiped replicas still recover", async () => {
  const cluster = await TestCluster.start();
  const kv = (await cluster.connect()).withCodec(bytes);
  const diskOf = async (replica: number) => {
    const { journalBytes, stateBytes, freeableBytes } = (await cluster.status(replica)).disk;
    return { used: journalBytes + stateBytes, freeableBytes };
  };
  await kv.put("first", new Uint8Array(1));
  await cluster.kill(3, "SIGTERM");
  // Values in LevelDB, and values in files of which every tenth stays.
  await write(kv, (at) => `gone/small/${at}`, 3_000, 8_000);
  await write(kv, (at) => `${at % 10 === 0 ? "kept" : "gone"}/${at}`, 400, 64 * 1024);
  await kv.deletePrefix("gone/");
  await eventually(async () => expect((await diskOf(0)).freeableBytes).toBeGreaterThan(80 * MIB), SOON);
  expect((await cluster.kv(["status"])).stdout).toMatch(
    /^disk: up to .*; about .* MiB can be freed with kv compact --all$/m,
  );
  expect(await cluster.kv(["compact", "--all"])).toMatchObject({ code: 0 });
  for (const replica of [0, 1, 2])
    await eventually(async () => expect((await diskOf(replica)).used).toBeLessThan(9 * MIB), SOON);
  expect((await diskOf(0)).freeableBytes).toBe(0);

  const { revision } = await cluster.status(0);
  const recovers = async (replica: number) => {
    await cluster.startOne(replica);
    await eventually(
      async () => expect(await cluster.status(replica)).toMatchObject({ state: "voting", revision }),
      SOON,
    );
  };
  await recovers(3);
  await cluster.wipe(1);
  await recovers(1);
  await cluster.kill(0, "SIGKILL");
  await recovers(0);
  await cluster.kill(2, "SIGKILL");
  expect(await kv.count()).toBe(41);
  expect((await kv.get("kept/390"))?.value).toHaveLength(64 * 1024);
}, 300_000);
