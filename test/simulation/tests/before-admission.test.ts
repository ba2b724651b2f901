// Tier: simulation
/** Costly checks of requests that are not ordered yet, in whole clusters (protocol section 8, "Before admission"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { decodeClientFrame } from "../../../protocol/gateway/client-frames.ts";
import { encodeEnvelope, encodeRequest } from "../../../protocol/ordering/request.ts";
import { altered } from "../altered-transport.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

/** From now on, each check takes `us` and finds the request settled. Returns the times of the checks. */
function slowChecks(world: FaultFreeWorld, machine: Machine, us: number): number[] {
  const checksUs: number[] = [];
  const settled = (): boolean => {
    machine.spend(us);
    return checksUs.push(world.nowUs) > 0;
  };
  Object.assign(machine.executor?.screening as object, { settled });
  return checksUs;
}

test("a member's flood of FORWARDs that take 10 s to screen delays a put by less than a second", async () => {
  const world = new FaultFreeWorld({});
  await world.play(30, async () => {
    const kv = await world.connect("writer", 0);
    const leader = world.machines[0] as Machine;
    const checksUs = slowChecks(world, leader, 20_000);
    const authenticator = { type: "vector", macs: "\0".repeat(64) } as const;
    const envelope = encodeEnvelope({ view: 0, replier: 0, keys: null, authenticator });
    const fields = { cluster: world.cluster.id, client: "c".repeat(32), session: 1, ackedBelow: 1, deadlineMs: 0 };
    const sinceUs = world.nowUs;
    for (let sequence = 1; sequence <= 500; sequence++) {
      const request = encodeRequest({ ...fields, sequence, kind: "ordered", commands: [EMPTY] });
      leader.replica?.onMessage(3, { type: "FORWARD", view: 0, regency: 0, request, envelope });
    }
    await kv.put("key", "v");
    expect(world.nowUs - sinceUs).toBeLessThan(SECOND_US);
    await world.scheduler.sleep(12 * SECOND_US);
    expect(checksUs.length).toBeGreaterThanOrEqual(500);
    await kv.close();
  });
  expect(world.highestRegency).toBe(0);
});

test("a leader is not suspected for refusable requests that the followers had no time to check again", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const withheld = (frame: Uint8Array, to: number) =>
      to === 0 && (decodeClientFrame(frame) as { type?: string }).type === "REQUEST";
    const transport = altered(world.transport(0), (frame, { id }) => (withheld(frame, id) ? [] : [frame]));
    const kv = await world.connect("writer", 0, transport);
    const [, checksUs = []] = world.machines.map((machine, id) => slowChecks(world, machine, id > 0 ? 30_000 : 0));
    const puts: Promise<unknown>[] = [];
    for (let at = 0; at < 30; at++) {
      puts.push(kv.put(`key ${at}`, "v", { timeoutMs: 10_000 }).catch(() => null));
      await world.scheduler.sleep(1_000);
    }
    await Promise.all(puts);
    expect(checksUs.length).toBeGreaterThan(30);
  });
  expect(world.highestRegency).toBe(0);
});

test("a leader whose execution waits for the disk orders only two batches", async () => {
  const world = new FaultFreeWorld({});
  for (const machine of world.machines) machine.mayStall = true;
  await world.play(60, async () => {
    const writers = await Promise.all([0, 1, 2, 3].map((at) => world.connect(`writer ${at}`, at)));
    for (const machine of world.machines) machine.stalledUntilUs = world.nowUs + SECOND_US / 2;
    const puts = writers.map(async (kv) => {
      const own: Promise<unknown>[] = [];
      for (let left = 4; left > 0; left--, await world.scheduler.sleep(10_000)) own.push(kv.put("key", "v"));
      await Promise.all(own);
    });
    await world.scheduler.sleep(SECOND_US / 3);
    // One more may have been proposed early.
    expect([2, 3]).toContain(world.machines[0]?.replica?.execution.backlog);
    await Promise.all(puts);
  });
  expect(world.highestRegency).toBe(0);
});
