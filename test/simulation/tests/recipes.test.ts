// Tier: simulation
/**
 * The registration, the leader follower and the semaphore of examples/recipes/, when programs or the quorum are lost.
 */
import { expect, test } from "vitest";
import { followLeader } from "../../../examples/recipes/follow-leader.ts";
import { register } from "../../../examples/recipes/registration.ts";
import { acquire, type Permit } from "../../../examples/recipes/semaphore.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

/** Longer than the leases, and than several timeouts. */
async function outage(world: FaultFreeWorld): Promise<void> {
  const down = world.machines.slice(0, 2);
  for (const machine of down) machine.crash({ keep: "none", linger: false });
  await world.scheduler.sleep(60 * SECOND_US);
  for (const machine of down) machine.start();
  await world.scheduler.sleep(60 * SECOND_US);
}

test("a registration returns after an outage, a revoked lease and a deletion, and ends with its signal", async () => {
  const world = new FaultFreeWorld({ seed: 1 });
  await world.play(600, async () => {
    const [service, other] = [await world.connect("service", 0), await world.connect("other", 1)];
    const stop = new AbortController();
    const registered = register(service, "api/1", "here", { signal: stop.signal });
    let written = 0n;
    const expectWrittenAgain = async (): Promise<void> => {
      await world.scheduler.sleep(SECOND_US);
      const entry = await other.get("api/1");
      expect(entry?.value).toBe("here");
      expect(entry?.modRevision).toBeGreaterThan(written);
      written = entry?.modRevision ?? 0n;
    };
    await expectWrittenAgain();
    await outage(world);
    await expectWrittenAgain();
    for await (const { id } of other.leases()) await other.revokeLease(id);
    await expectWrittenAgain();
    await other.delete("api/1");
    await expectWrittenAgain();
    stop.abort();
    await registered;
    expect(await other.get("api/1")).toBeNull();
  });
});

test("the follower of an election reports each leader once, also if it starts or waits in an outage", async () => {
  const world = new FaultFreeWorld({ seed: 2 });
  await world.play(600, async () => {
    const [candidate, observer] = [await world.connect("candidate", 0), await world.connect("observer", 1)];
    const stop = new AbortController();
    const seen: (string | null)[] = [];
    const follow = async (): Promise<void> => {
      for await (const leader of followLeader(observer, "job", { signal: stop.signal }))
        seen.push(leader?.value ?? null);
    };
    const recovered = outage(world);
    const following = follow();
    await recovered;
    expect(seen).toEqual([null]);
    const first = await candidate.elect("job", "a");
    const second = candidate.elect("job", "b");
    await world.scheduler.sleep(SECOND_US);
    await first.resign();
    await second;
    await world.scheduler.sleep(SECOND_US);
    // The outage costs b its lease.
    await outage(world);
    await candidate.elect("job", "c");
    await world.scheduler.sleep(SECOND_US);
    stop.abort();
    await following;
    expect(seen).toEqual([null, "a", "b", null, "c"]);
  });
});

test("a semaphore admits its number of holders in order, and skips those that give up or die", async () => {
  const world = new FaultFreeWorld({ seed: 3 });
  await world.play(600, async () => {
    const [kv, dying] = [await world.connect("workers", 0), await world.connect("dying", 1)];
    const stop = new AbortController();
    const permits = new Map<string, Permit>();
    const failed: string[] = [];
    for (const name of "abcdef") {
      acquire(name === "b" ? dying : kv, "s/", 2, name === "d" ? { signal: stop.signal } : {}).then(
        (permit) => permits.set(name, permit),
        () => failed.push(name),
      );
      await world.scheduler.sleep(SECOND_US);
    }
    const admitted = async (seconds: number): Promise<string> => {
      await world.scheduler.sleep(seconds * SECOND_US);
      return [...permits.keys()].join("");
    };
    const holds = async (name: string): Promise<boolean> =>
      (
        await kv
          .txn()
          .if((permits.get(name) as Permit).held)
          .commit()
      ).succeeded;
    expect(await admitted(60)).toBe("ab");
    stop.abort();
    expect([await admitted(1), failed]).toEqual(["ab", ["d"]]);
    await permits.get("a")?.release();
    expect(await admitted(1)).toBe("abc");
    await dying.close();
    expect(await admitted(60)).toBe("abce");
    expect([await holds("a"), await holds("b"), await holds("c"), await holds("e")]).toEqual([
      false,
      false,
      true,
      true,
    ]);
    // The outage costs the holders and the waiter their leases.
    await outage(world);
    expect([await admitted(1), failed, permits.get("c")?.signal.aborted]).toEqual(["abce", ["d", "f"], true]);
    expect(await kv.count({ prefix: "s/" })).toBe(0);
  });
});
