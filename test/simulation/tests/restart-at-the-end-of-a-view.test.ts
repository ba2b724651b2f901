// Tier: simulation
/**
 * A member stays in its view until it has the view link, because the others may need its vote to complete it (protocol
 * section 7).
 */
import { expect, it } from "vitest";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { Administrator, addressAt } from "../administration.ts";
import { HEALTHY_DISK_US, type Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { stepsIn } from "../service/steps.ts";

/** From now on, only the messages for which `passes` holds leave the machine. */
function filter(machine: Machine, passes: (to: number, message: Message) => boolean): void {
  machine.attacker = {
    rewrite: (outgoing) => (passes(outgoing.to, outgoing.message) ? [outgoing] : []),
    observe: () => undefined,
    idle: () => [],
  };
}

const CHANGE = { type: "setAddress", id: 1, address: addressAt("elsewhere") } as const;

it.each([
  ["bft", 4],
  ["cft", 3],
] as const)(
  "in %s mode, a view change completes if one member dies and the only one that has decided it restarts",
  async (mode, n) => {
    const world = new FaultFreeWorld({ mode, n, f: 1 });
    const { until } = stepsIn(world, 50);
    const [dying, slow] = world.machines.slice(-2) as [Machine, Machine];
    const kv = await world.play(10, async () => {
      const kv = await world.connect("writer", 0);
      await kv.put("k", "0");
      await world.scheduler.sleep(SECOND_US);
      // It is still journaling this put during the view's last instance, which it therefore decides without a vote.
      slow.diskUs = { min: 100_000, max: 100_000 };
      await kv.put("k", "1");
      return kv;
    });
    const end = world.decided + 1;
    let signed = false;
    filter(dying, (to, { type }) => {
      signed ||= type === "SIGNED_ACCEPT";
      return !signed || (to === slow.self && type === "SIGNED_ACCEPT");
    });
    new Administrator(world).order(CHANGE);
    await until(() => slow.replica?.core.lastDecided === end);
    dying.crash({ keep: "none", linger: false });
    await until(() => slow.storage?.journal.last === end);
    slow.crash({ keep: "none", linger: false });
    slow.diskUs = HEALTHY_DISK_US;
    slow.start();

    let written = false;
    void kv.put("k", "2").then(() => {
      written = true;
    });
    await until(() => written);
    expect(world.view.id).toBe(1);
  },
);

it("a replica that knows the next view answers no quorum reads while it catches up with its own", async () => {
  const world = new FaultFreeWorld({});
  const { until } = stepsIn(world, 50);
  const [behind, ...others] = world.machines.toReversed() as [Machine, ...Machine[]];
  await world.play(10, async () => {
    const kv = await world.connect("writer", 0);
    behind.crash({ keep: "all", linger: false });
    await kv.put("k", "v");
  });
  new Administrator(world).order(CHANGE);
  await until(() => others.every(({ replica }) => replica?.core.state.view === 1));
  for (const other of others) filter(other, (_, { type }) => type !== "HISTORY");
  behind.start();
  await until(() => behind.replica?.core.state.heard === true);
  expect(behind.replica?.core.state.view).toBe(0);
  expect(behind.replica?.core.current).toBe(false);
});
