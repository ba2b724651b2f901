// Tier: simulation
/** A backup is complete or says so, and finishes wherever a recovery would (snapshot-format.md, "Saving"). */
import { existsSync } from "node:fs";
import { describe, expect, it } from "vitest";
import type { StatusAnswer } from "../../../admin/members/replica-status.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { folderPerTest } from "../../unit/cli/streams.ts";
import { Administrator, addressAt } from "../administration.ts";
import { type SimulatedSave, simulateSave } from "../donors/backup.ts";
import { BackupsRun, type Conditions } from "../donors/backups-run.ts";
import { Line } from "../donors/line.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const folder = folderPerTest();
const LARGE = { count: 8, bytes: 400_000 };
const TRICKLE_US = 300_000 * SECOND_US;
const CALM: Conditions = {
  n: 4,
  lie: null,
  lags: false,
  change: null,
  when: "before",
  line: null,
  checkpointSeconds: 0,
  backups: 1,
  writes: false,
  hangs: false,
};

it.each<Partial<Conditions>>([
  { lie: "an old state", lags: true, change: "replace" },
  { lie: "an old state", lags: true, change: "replace", when: "unknown" },
  { change: "move", when: "during", line: 62_500 },
  { lie: "a later view", writes: true },
  { lie: "a used-up limit", checkpointSeconds: 60, writes: true },
  { lie: "trickling", line: 8_000, backups: 2 },
  { lie: "silence", n: 7, line: 16_000 },
])("the search finds nothing with %j", async (conditions) => {
  for (const seed of [1, 2])
    expect((await new BackupsRun(seed, { ...CALM, ...conditions }).judge()).failure).toBeNull();
});

async function written({ count = 3, bytes = 1 } = {}) {
  const world = new FaultFreeWorld({});
  const kv = await world.play(600, async () => {
    const kv = await world.connect("writer", 0);
    for (let key = 0; key < count; key++) await kv.put(`${key}`, "v".repeat(bytes));
    return kv;
  });
  const orderBatch = () => kv.delete("none", { timeoutMs: 5_000 }).catch(() => false);
  const save = (options: Partial<SimulatedSave>) =>
    simulateSave(world, { path: folder.in("file"), orderBatch, troublesMax: 4, ...options });
  return { world, kv, save };
}

describe("views", () => {
  it("a backup follows a view that it did not know, and has the writes in it", async () => {
    const { world, kv, save } = await written();
    const { chain } = world;
    await world.play(600, async () => {
      new Administrator(world).order({ type: "setAddress", id: 2, address: addressAt("elsewhere") });
      await world.scheduler.sleep(5 * SECOND_US);
      await kv.put("later", "v");
    });
    const { summary, doubt, troubles } = await save({ chain });
    expect([summary.view.id, summary.entries, doubt, troubles]).toEqual([1, 4, null, []]);
  });

  it.each([
    ["is saved again in the new view", true, { doubt: null, summary: { view: { id: 1 }, entries: 3 } }],
    [
      "is kept if the new view proves nothing",
      false,
      { doubt: "unconfirmed", summary: { view: { id: 0 }, entries: 3 } },
    ],
  ])("an unconfirmed backup during which the view ends %s", async (_, answers, expected) => {
    const { world, save } = await written();
    await world.run({ untilUs: world.nowUs + SECOND_US });
    let isChanging = false;
    const saved = await save({
      rewrite(member, message) {
        if (message.type === "CHUNK" && !isChanging) {
          isChanging = true;
          new Administrator(world).order({ type: "setAddress", id: 2, address: addressAt("elsewhere") });
        }
        if (message.type !== "OFFER") return message;
        return (message.view === 0 ? member < 2 : answers) ? message : null;
      },
      delayUs: (_, { type }) => (type === "CHUNK" ? 5 * SECOND_US : 20_000),
    });
    expect(saved).toMatchObject(expected);
    expect(existsSync(folder.in("file"))).toBe(true);
  });

  it("a member that claims a later view causes no doubt, although a correct one answers late", async () => {
    const { save } = await written();
    const { doubt, troubles } = await save({
      rewrite: (member, message) => (member === 1 && message.type === "OFFER" ? { ...message, view: 1 } : message),
      delayUs: (member, { type }) => (member === 0 && type === "OFFER" ? 9 * SECOND_US : 20_000),
    });
    expect([doubt, troubles]).toEqual([null, []]);
  });
});

describe("a download", () => {
  it("keeps its chunks when the donor fails", async () => {
    const { save } = await written({ ...LARGE, count: 80 });
    const sent: number[] = [];
    let [donor, hasFailed] = [-1, false];
    const { summary, troubles } = await save({
      rewrite(member, message) {
        if (message.type === "MANIFEST" && donor < 0) donor = member;
        if (message.type !== "CHUNK") return message;
        if (member !== donor || sent.length < 12 || hasFailed) return sent.push(message.index) ? message : null;
        hasFailed = true;
        return null;
      },
    });
    expect(summary.entries).toBe(80);
    expect(troubles).toEqual([expect.stringContaining("as the donor")]);
    // Only the chunks that were in transit are sent again.
    expect(sent.filter((index) => index < 4)).toHaveLength(4);
  });

  it("leaves a silent donor within seconds", async () => {
    const { world, save } = await written();
    let donor = -1;
    let sinceUs = 0;
    const { troubles } = await save({
      delayUs(member, { type }) {
        if (type === "MANIFEST" && donor < 0) [donor, sinceUs] = [member, world.nowUs];
        return member === donor && type !== "OFFER" ? Number.POSITIVE_INFINITY : 20_000;
      },
    });
    expect(troubles).toEqual([expect.stringContaining("as the donor")]);
    expect(world.nowUs - sinceUs).toBeLessThan(15 * SECOND_US);
  });

  it("leaves a silent donor although a faulty member trickles its chunks, and the others have failed once", async () => {
    const { world, save } = await written(LARGE);
    const [sinceUs, failed] = [world.nowUs, new Set<number>()];
    const { summary } = await save({
      rewrite: (member, message) =>
        message.type === "CHUNK" && member > 1 && !failed.has(member) && failed.add(member) ? null : message,
      delayUs(member, { type }) {
        if (type !== "CHUNK" || member > 1) return 20_000;
        if (member === 1) return TRICKLE_US;
        return world.nowUs < sinceUs + 30 * SECOND_US ? Number.POSITIVE_INFINITY : 20_000;
      },
    });
    expect(summary.entries).toBe(LARGE.count);
  });

  it("ends although the only member with a checkpoint trickles", async () => {
    const { save } = await written(LARGE);
    const saving = save({
      waitMs: 10_000,
      rewrite: (member, message) =>
        member > 0 && message.type === "OFFER" ? { ...message, checkpoints: [] } : message,
      delayUs: (_, { type }) => (type === "CHUNK" ? TRICKLE_US : 20_000),
    });
    await expect(saving).rejects.toThrow("the downloads from them have failed");
  });

  it("ends although the donor trickles and the other members are out of reach", async () => {
    const { save } = await written(LARGE);
    let hasBegun = false;
    const saving = save({
      waitMs: 10_000,
      rewrite(member, message) {
        hasBegun ||= message.type === "MANIFEST";
        return hasBegun && member > 0 ? null : message;
      },
      delayUs: (_, { type }) => (type === "CHUNK" ? TRICKLE_US : 20_000),
    });
    await expect(saving).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  });

  it("needs no longer timeout for chunks that begin to arrive after 45 s", async () => {
    const { save } = await written();
    const { summary } = await save({
      waitMs: 5_000,
      latencyUs: (_, { type }) => (type === "CHUNK" ? 45 * SECOND_US : 0),
    });
    expect(summary.entries).toBe(3);
  });

  it("waits for chunks and log that begin to arrive after 9 s", async () => {
    const { world, kv, save } = await written();
    // With pauses longer than a round of offers, the cluster would seem at rest, and the backup would need no log.
    void (async () => {
      for (let left = 1_000; left > 0; left--) await kv.put("steady", "v").then(() => world.scheduler.sleep(10_000));
    })();
    const { summary, troubles } = await save({
      staggered: true,
      latencyUs: (_, { type }) => (type === "CHUNK" || type === "HISTORY" ? 9 * SECOND_US : 0),
    });
    expect(summary.checkpoint).toBeLessThan(summary.instance);
    expect(troubles).toEqual([]);
  });

  it("keeps the donor's checkpoint although a newer one replaces it, and each chunk takes minutes", async () => {
    const { world, kv, save } = await written({ ...LARGE, count: 30 });
    void world.scheduler.sleep(20 * SECOND_US).then(async () => {
      await kv.put("0", "newer");
      await world.scheduler.sleep(SECOND_US);
      for (const { replica } of world.machines) replica?.archive.requestRoot(world.decided);
    });
    const line = new Line(world.scheduler, 30_000);
    const { summary, troubles } = await save({ line });
    expect(troubles.filter((each) => !each.startsWith("still "))).toEqual([]);
    expect(line.crossedBytes).toBeLessThan(1.5 * summary.bytes);
  });
});

describe("the wait for checkpoints", () => {
  const withoutCheckpoints = (message: Message): Message =>
    message.type === "OFFER" ? { ...message, checkpoints: [], roots: [] } : message;

  async function failure(options: Partial<SimulatedSave>): Promise<{ seconds: number; message: string }> {
    const { world, save } = await written();
    const sinceUs = world.nowUs;
    const error = await save({ rewrite: (_, message) => withoutCheckpoints(message), ...options }).catch(
      (error) => error,
    );
    expect(error).toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    return { seconds: 10 * Math.floor((world.nowUs - sinceUs) / SECOND_US / 10), message: error.message };
  }

  it("ends at an explicit timeout", async () => {
    expect((await failure({ waitMs: 30_000 })).seconds).toBe(30);
  });

  it("ends after two minutes without a quorum", async () => {
    const rewrite = (member: number, message: Message) => (member < 2 ? withoutCheckpoints(message) : null);
    expect((await failure({ rewrite })).seconds).toBe(120);
  });

  it("is not extended by a member that offers a huge state", async () => {
    const header = {
      instance: 1,
      digest: "0".repeat(32),
      timestampMs: 0,
      chunks: 1,
      bytes: 1e12,
      manifest: "0".repeat(32),
    };
    const rewrite = (member: number, message: Message) =>
      member === 1 && message.type === "OFFER" ? { ...message, checkpoints: [header] } : withoutCheckpoints(message);
    expect((await failure({ rewrite })).seconds).toBe(600);
  });

  it("goes on while the offer of the only member with space is late", async () => {
    const { world, save } = await written();
    for (const { replica } of world.machines) replica?.archive.requestRoot(world.decided);
    await world.run({ untilUs: world.nowUs + 20 * SECOND_US });
    const full = { executed: 0, checkpoints: { newest: null }, alarms: [{ code: "DISK_FULL" }] };
    const { summary } = await save({
      askStatus: async () =>
        [full, full, full, { executed: 0 }].map((status, replica) => ({ replica, status }) as unknown as StatusAnswer),
      rewrite: (member, message) =>
        member < 3 && message.type === "OFFER" ? { ...message, checkpoints: [] } : message,
      delayUs: (member) => (member === 3 ? 800_000 : 20_000),
    });
    expect(summary.entries).toBe(3);
  });

  it("ends at once if the disks are full", async () => {
    const status = { executed: 5, checkpoints: { newest: null }, alarms: [{ code: "DISK_FULL" }] };
    const askStatus = async () => [0, 1, 2, 3].map((replica) => ({ replica, status }) as unknown as StatusAnswer);
    expect(await failure({ askStatus })).toEqual({ seconds: 0, message: expect.stringMatching(/full, .*kv export/) });
  });
});
