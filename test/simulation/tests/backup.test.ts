// Tier: simulation
/** No member holds a backup back, or makes it stale unnoticed (snapshot-format.md, "Saving"). All times are virtual. */
import { expect, it } from "vitest";
import { rootStatement } from "../../../protocol/ordering/image.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { provenPrefix } from "../../../server/snapshot/history-proof.ts";
import { folderPerTest } from "../../unit/cli/streams.ts";
import { identityOf } from "../crypto.ts";
import { type SimulatedSave, simulateSave } from "../donors/backup.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const folder = folderPerTest();

/** Each member has a checkpoint from before the writes. */
async function written({ count = 10, bytes = 1, lagging = -1, cluster = {} }) {
  const world = new FaultFreeWorld(cluster);
  const kv = await world.play(600, async () => {
    const kv = await world.connect("writer", 0);
    await world.scheduler.sleep(9 * SECOND_US);
    world.machines[lagging]?.pause();
    for (let key = 0; key < count; key++) await kv.put(`${key}`, "v".repeat(bytes));
    return kv;
  });
  const orderBatch = () => kv.delete("none", { timeoutMs: 5_000 }).catch(() => false);
  const save = (options: Partial<SimulatedSave>) =>
    simulateSave(world, { path: folder.in("file"), orderBatch, troublesMax: 4, ...options });
  return { world, kv, save };
}

const understated = (message: Message): Message =>
  message.type === "OFFER" ? { ...message, decided: 0, newest: null, checkpoints: [], roots: [] } : message;

it("a backup has every acknowledged write although one member understates, one lags and one does not answer", async () => {
  const { save } = await written({ lagging: 3 });
  const { summary, doubt, troubles } = await save({
    rewrite: (member, message) => (member === 0 ? null : member === 1 ? understated(message) : message),
  });
  expect([summary.entries, doubt, troubles]).toEqual([10, null, []]);
});

it("a member that overstates its instance causes no doubt", async () => {
  const { save } = await written({});
  const { summary, doubt, troubles } = await save({
    rewrite: (member, message) =>
      member === 0 ? null : member === 1 && message.type === "OFFER" ? { ...message, decided: 1e9 } : message,
  });
  expect([summary.entries, doubt, troubles]).toEqual([10, null, []]);
});

it("f+1 survivors can save a backup, which is unconfirmed", async () => {
  const { world, save } = await written({});
  await world.run({ untilUs: world.nowUs + SECOND_US });
  for (const machine of world.machines.slice(2)) machine.crash({ keep: "all", linger: false });
  expect(await save({})).toMatchObject({ summary: { entries: 10, standing: "unconfirmed" }, doubt: "unconfirmed" });
});

it.each(["OFFER", "MANIFEST", "CHUNK"])(
  "a backup does not wait for a member whose every %s takes ten minutes",
  async (type) => {
    const { world, save } = await written({ bytes: 400_000 });
    const arrivesUs = world.nowUs + 600 * SECOND_US;
    const { summary } = await save({
      delayUs: (member, message) => (member === 0 && message.type === type ? 600 * SECOND_US : 20_000),
    });
    expect(summary.entries).toBe(10);
    expect(world.nowUs).toBeLessThan(arrivesUs);
  },
);

it.each([0, 3])(
  "a backup on a slow line of its own keeps its donor, and reports its lag (%i s after the writes)",
  async (seconds) => {
    const { world, save } = await written({ count: 20, bytes: 400_000 });
    // The pause changes the order in which the chunks enter the line.
    await world.run({ untilUs: world.nowUs + seconds * SECOND_US });
    let freeUs = 0;
    const delayUs = (_: number, message: Message): number => {
      freeUs = Math.max(freeUs, world.nowUs) + (message.type === "CHUNK" ? 10 * message.chunk.length : 1_000);
      return freeUs - world.nowUs;
    };
    const { summary, troubles } = await save({ delayUs });
    expect(summary.entries).toBe(20);
    expect(troubles).toEqual([
      expect.stringMatching(/^still downloading from replica \d: \d+% of the chunks after 60 s$/),
    ]);
  },
);

it("a member that trickles the log is asked only once", async () => {
  const { world, save } = await written({ lagging: 3 });
  const asked: number[] = [];
  const { summary } = await save({
    rewrite(member, message) {
      if (message.type === "OFFER" && member !== 3) return { ...message, checkpoints: [] };
      if (message.type !== "HISTORY") return message;
      asked.push(member);
      return provenPrefix(world.crypto, message, 1);
    },
    delayUs: (member, { type }) => (member === 0 && type === "HISTORY" ? 9 * SECOND_US : 20_000),
  });
  expect(summary.entries).toBe(10);
  expect(asked.length).toBeGreaterThanOrEqual(10);
  expect(asked.filter((member) => member === 0)).toHaveLength(1);
});

it("a backup asks another member for log that takes ten minutes to arrive", async () => {
  const { world, save } = await written({ lagging: 3 });
  const arrivesUs = world.nowUs + 600 * SECOND_US;
  const { summary, doubt, troubles } = await save({
    rewrite: (member, message) =>
      message.type === "OFFER" && member !== 3 ? { ...message, checkpoints: [] } : message,
    delayUs: (member, { type }) => (member === 0 && type === "HISTORY" ? 600 * SECOND_US : 20_000),
  });
  expect([summary.entries, doubt, troubles]).toEqual([10, null, []]);
  expect(world.nowUs).toBeLessThan(arrivesUs);
});

it("under writes, the members take a common checkpoint, and several send its chunks", async () => {
  const { world, kv, save } = await written({ count: 20, bytes: 400_000 });
  void (async () => {
    for (;;) await kv.put("steady", "v").then(() => world.scheduler.sleep(20_000));
  })();
  const senders = new Set<number>();
  const { summary } = await save({
    delayUs(member, { type }) {
      if (type === "CHUNK") senders.add(member);
      return 10_000 + 30_000 * member;
    },
  });
  expect(summary.checkpoint).toBe(summary.instance);
  expect([summary.signedBy.length, senders.size]).toEqual([4, 4]);
});

it("a backup leaves a donor that trickles, although the others offered no checkpoint when it began", async () => {
  const { world, save } = await written({});
  const sinceUs = world.nowUs;
  const { troubles } = await save({
    rewrite: (member, message) =>
      member > 0 && message.type === "OFFER" && world.nowUs < sinceUs + 3 * SECOND_US
        ? { ...message, checkpoints: [] }
        : message,
    delayUs: (member, { type }) => (member === 0 && type === "MANIFEST" ? 600 * SECOND_US : 20_000),
  });
  expect(troubles).toEqual([expect.stringMatching(/^with replica 0 .* another replica is far faster$/)]);
});

it("a backup leaves a plan whose log only one member has, if that trickles", async () => {
  const { world, save } = await written({ lagging: 3, count: 20 });
  let trickles = false;
  const { troubles } = await save({
    rewrite(member, message) {
      if (message.type === "OFFER")
        return {
          ...message,
          logFirst: Number(member === 0),
          checkpoints: trickles || member === 3 ? message.checkpoints : [],
        };
      trickles ||= message.type === "HISTORY";
      return message.type === "HISTORY" ? provenPrefix(world.crypto, message, 1) : message;
    },
    delayUs: (_, { type }) => (type === "HISTORY" ? 9 * SECOND_US : 20_000),
  });
  expect(troubles).toEqual([expect.stringContaining("arrives too slowly from replica 0")]);
});

it("a checkpoint that was offered to a backup can be fetched although a newer one has replaced it", async () => {
  const { world } = await written({});
  const source = world.machines[0]?.replica?.snapshotSource;
  const [offered] = (await source?.offer(world.decided - 1))?.roots ?? [];
  await world.run({ untilUs: world.nowUs + SECOND_US });
  expect((await source?.offer(0))?.roots[0]).not.toEqual(offered);
  expect(offered && (await source?.manifest(offered))).toMatchObject({ type: "MANIFEST" });
});

it("in crash mode, a backup waits for a slow member, because another may have lost its disk", async () => {
  const { save } = await written({ lagging: 2, cluster: { n: 3, mode: "cft" } });
  const { summary } = await save({
    rewrite: (member, message) => (member === 1 ? understated(message) : message),
    delayUs: (member, { type }) => (member === 0 && type === "OFFER" ? 3 * SECOND_US : 20_000),
  });
  expect(summary.entries).toBe(10);
});

it("a backup does not return to a donor after whose checkpoint the log has vanished during the download", async () => {
  const { world, kv, save } = await written({ lagging: 3 });
  await Promise.all([kv.put("more", "v"), world.run({ untilUs: world.nowUs + SECOND_US })]);
  let goneUntilUs = 0;
  const donors: number[] = [];
  await save({
    rewrite(member, message) {
      if (message.type === "MANIFEST" && donors.push(member) && member === 0) goneUntilUs = world.nowUs + 3 * SECOND_US;
      if (message.type !== "OFFER") return message;
      const checkpoints = member === 0 || member === 3 ? message.checkpoints.slice(-1) : [];
      return { ...message, checkpoints, logFirst: member === 0 || world.nowUs < goneUntilUs ? 0 : message.logFirst };
    },
    delayUs: (member, { type }) => (member === 0 && type === "MANIFEST" ? 2.9 * SECOND_US : 20_000),
  });
  expect(donors).toEqual([0, 3]);
});

it("survivors at different instances are not asked to replace a checkpoint that can be proven", async () => {
  const { world, kv, save } = await written({});
  const pass = () => world.run({ untilUs: world.nowUs + SECOND_US });
  await pass();
  world.machines[1]?.replica?.archive.requestRoot(world.decided);
  await pass();
  world.machines[1]?.pause();
  await Promise.all([kv.put("more", "v"), pass()]);
  const before = world.machines[0]?.replica?.archive.status.checkpoints;
  const { summary } = await save({ rewrite: (member, message) => (member < 2 ? message : null) });
  expect(summary.entries).toBe(10);
  expect(world.machines[0]?.replica?.archive.status.checkpoints).toEqual(before);
});

it("a false root that would allow the shortest log spoils only one download from a donor", async () => {
  const { world, kv, save } = await written({ lagging: 3 });
  void (async () => {
    for (;;) await world.scheduler.sleep(50_000).then(() => kv.put("steady", "v"));
  })();
  const lie = { instance: world.decided, root: world.cluster.genesis };
  const signature = world.crypto.signer(identityOf("replica 1").signSeed)(
    rootStatement(world.cluster.id, { view: 0, ...lie }),
  );
  const { summary, troubles } = await save({
    rewrite(member, message) {
      if (message.type !== "OFFER" || member === 3) return message;
      return { ...message, checkpoints: [], roots: member === 1 ? [{ ...lie, signature }] : message.roots };
    },
  });
  expect(troubles).toHaveLength(1);
  expect(summary.contradictedBy).toEqual([{ replica: 1, instance: lie.instance }]);
});
