// Tier: simulation
/** The age of a READY, against a faulty leader and a wrong clock (protocol section 7). */
import { expect, it, vi } from "vitest";
import { Credentials } from "../../../client/connections/credentials.ts";
import { NEVER_SENT } from "../../../client/session/newest-view.ts";
import { decodeRequest, encodeEnvelope, encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { Administrator, administratorIn } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

/** Hands a replacement of replica 3 to the leader alone, after its new replica has stopped. */
function giveLeaderReplacement(world: FaultFreeWorld): void {
  const administrator = new Administrator(world);
  const send = administrator.sign(administrator.replacing(3, 4));
  (world.machines[4] as Machine).crash({ keep: "all", linger: false });
  const replicas = world.machines.flatMap(({ replica }) => replica ?? []);
  const spies = replicas.map((replica) => vi.spyOn(replica, "input").mockImplementation(() => undefined));
  send();
  const input = spies[0]?.mock.calls[0]?.[0] as { request: Request };
  const { cluster, commands } = input.request;
  for (const spy of spies) spy.mockRestore();
  const credentials = new Credentials(world.crypto, world.cluster, administratorIn(0));
  const place = { client: credentials.client, session: 1, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const request = decodeRequest(world.crypto, encodeRequest({ cluster, ...place, kind: "administer", commands }));
  world.issue(request);
  const authenticator = { type: "vector", macs: credentials.prove(request.digest, false).macs } as const;
  const envelope = encodeEnvelope({ view: 0, replier: 0, keys: credentials.publicKeys, authenticator });
  replicas[0]?.input({ type: "request", request, envelope, replier: 0 });
}

it.each([
  [false, 1],
  [true, 0],
])(
  "a leader withholds a change that had a vote in time; with a no-op (%s), the view becomes %d",
  async (asks, view) => {
    const world = new FaultFreeWorld({ joining: 1 });
    let phase = "honest";
    const held: Parameters<ReturnType<Parameters<typeof world.corrupt>[1]>["rewrite"]>[0][] = [];
    world.corrupt(0, () => ({
      rewrite(out) {
        const { type } = out.message;
        if (phase === "honest") return [out];
        if (["STOP", "FORWARD", "ANNOUNCE", "HAVE", "BATCH"].includes(type)) return [];
        if (phase !== "holds" || !(type === "WRITE" || (type === "PROPOSE" && out.to !== 1))) return [out];
        held.splice(type === "WRITE" ? 0 : held.length, 0, out);
        return [];
      },
      observe() {},
      idle: () => (phase === "releases" ? held.splice(0) : []),
    }));
    const wait = (seconds: number) => world.run({ untilUs: world.nowUs + seconds * SECOND_US });
    const kv = await world.play(10, () => world.connect("reader", 0));
    await wait(5);
    phase = "holds";
    giveLeaderReplacement(world);
    await wait(10 * 60);
    if (asks) await world.play(60, () => kv.service.outcome(NEVER_SENT));
    expect(world.view.id).toBe(0);
    phase = "releases";
    await wait(30);
    expect(world.view.id).toBe(view);
  },
);

it.each([4, 1])(
  "a replica that joins %d corrects its clock, and does not know the time while it hears no member",
  async (replicas) => {
    const world = new FaultFreeWorld({ joining: 1, n: replicas, f: Math.floor(replicas / 4) });
    const [member, joiner] = [world.machines[0], world.machines[replicas]] as [Machine, Machine];
    joiner.skewMs = 86_400_000;
    await world.play(10, () => world.connect("reader", 0));
    await world.run({ untilUs: world.nowUs + 30 * SECOND_US });
    expect(joiner.replica?.core.knowsTime).toBe(true);
    expect(Math.abs((joiner.replica?.core.time.nowMs ?? 0) - member.wallMs)).toBeLessThan(5_000);
    for (const machine of world.machines.slice(0, replicas)) machine.crash({ keep: "all", linger: false });
    await world.run({ untilUs: world.nowUs + 15 * SECOND_US });
    expect(joiner.replica?.core.knowsTime).toBe(false);
  },
);
