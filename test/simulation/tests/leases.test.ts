// Tier: simulation
/** Leases in whole clusters with the settings of a release, through the SDK (docs/internals/store.md, "Leases"). */
import { expect, test } from "vitest";
import { fromHex, textOf } from "../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { decodeStoreResult, encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { variants } from "../../support/soak.ts";
import { identityOf } from "../crypto.ts";
import { timeLiar } from "../leases/time-lies.ts";
import type { Machine } from "../machine.ts";
import { seeded } from "../random.ts";
import { administrationIn } from "../registrar.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

test("a client limited to one prefix cannot reuse another client's lease id, or list a lease's keys outside its prefix", async () => {
  const world = new FaultFreeWorld({ rights: true, clients: 1 });
  await world.play(60, async () => {
    const administration = await administrationIn(world, 1);
    await administration.grant({ keys: publicKeysBytes(identityOf("client reader")), read: ["a/"] });
    const [holder, reader] = [await world.connect("0", 2), await world.connect("reader", 3)];
    const order = async (command: StoreCommand) =>
      decodeStoreResult(await reader.service.invokeOrderedHashed(encodeStoreCommand(command)));
    const lease = await holder.lease(30);
    await holder.revokeLease(lease.id);
    const taken = await order({ type: "grantLease", id: fromHex(lease.id), seconds: 3_600 });
    expect(taken).toMatchObject({ code: "LEASE_EXISTS" });
    const own = await reader.lease(30);
    for (const key of ["a/1", "secret"]) await holder.put(key, "x", { lease: own.id });
    const shown = await order({ type: "lease", id: fromHex(own.id), keys: true, after: null });
    expect(shown.type === "lease" && shown.keys.map((key) => textOf(key))).toEqual(["a/1"]);
  });
});

test.each(
  // With seed 1 the leader reports too little elapsed time, and with seed 4 too much.
  variants([1, 4], [2, 3, 5, 6]).flatMap((lie) =>
    [0, 5].map((rotation) => [rotation ? "rotating" : "fixed", lie, rotation] as const),
  ),
)(
  "a dead holder's lock is released near its TTL although a %s leader lies about the time (seed %i)",
  async (_, lie, rotation) => {
    const world = new FaultFreeWorld({ rotation });
    const liar = timeLiar(world.machines[0] as Machine, seeded(lie));
    let lies = false;
    world.corrupt(0, () => ({ ...liar, idle: (nowUs) => (lies ? liar.idle(nowUs) : []) }));
    const seconds = await world.play(120, async () => {
      const [holder, waiter] = [await world.connect("holder", 0), await world.connect("waiter", 1)];
      await holder.lock("report");
      await holder.close();
      const diedUs = world.nowUs;
      lies = true;
      await waiter.lock("report");
      return (world.nowUs - diedUs) / SECOND_US;
    });
    expect(seconds).toBeGreaterThan(30 - 9);
    expect(seconds).toBeLessThan(30 + 7);
  },
);

test("followers that caught up after a crash or pause do not delay their votes on suspicion of clock drift", async () => {
  const world = new FaultFreeWorld({});
  const [, first, second, third] = world.machines as Machine[];
  await world.play(120, async () => {
    const kv = await world.connect("holder", 0);
    await kv.lease(60);
    const away = () => world.scheduler.sleep(15 * SECOND_US);
    const back = () => world.scheduler.sleep(3 * SECOND_US);
    first?.crash({ keep: "all", linger: false });
    await away();
    first?.start();
    await back();
    second?.pause();
    await away();
    second?.resume();
    await back();
    third?.crash({ keep: "all", linger: false });
    const held = () => world.trace.counts.get("suspected: HELD_DRIFT") ?? 0;
    const before = held();
    expect(await world.writeRate([kv], SECOND_US)).toBeGreaterThan(10);
    expect([held() - before, world.highestRegency]).toEqual([0, 0]);
  });
});
