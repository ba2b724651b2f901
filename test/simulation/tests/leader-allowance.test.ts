// Tier: simulation
/**
 * Situations in which one rule of `LeaderAllowance` alone makes the difference (decision 013, "What each rule buys").
 */
import { describe, expect, it } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import type { Outgoing } from "../contract.ts";
import { HEALTHY_DISK_US, type Machine } from "../machine.ts";
import { congested } from "../service/congestion.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const ALL = [0, 1, 2, 3];
const OBSERVER = 2;

/** Four replicas in mode bft, with the default settings. */
class Situation {
  readonly world: FaultFreeWorld;
  /** By member: how many seconds its PROPOSEs and SYNCs are late. */
  readonly lateS = [0, 0, 0, 0];
  /** The messages that tardy members drop. A leader that decides nothing resigns, unless STOP is among them. */
  drops: readonly string[] = [];

  constructor(tardy: readonly number[] = [], seed = 1) {
    this.world = new FaultFreeWorld({ seed });
    for (const id of tardy) {
      const rewrite = (outgoing: Outgoing): Outgoing[] => {
        if (this.drops.includes(outgoing.message.type)) return [];
        const delayUs = (this.lateS[id] as number) * SECOND_US;
        if (delayUs === 0 || !["PROPOSE", "SYNC"].includes(outgoing.message.type)) return [outgoing];
        return Number.isFinite(delayUs) ? [{ ...outgoing, delayUs }] : [];
      };
      this.world.corrupt(id, () => ({ observe: () => undefined, idle: () => [], rewrite }));
    }
  }

  play<R>(program: (kv: Kv<string>) => Promise<R>): Promise<R> {
    return this.world.play(900, async () => {
      const kv = await this.world.connect("writer", 0, undefined, { timeoutMs: 600_000 });
      await kv.put("k", "v");
      await this.sleep(2);
      return program(kv);
    });
  }

  get regency(): number {
    return this.machine(OBSERVER).replica?.core.regency ?? expect.unreachable();
  }

  machine(id: number): Machine {
    return this.world.machines[id] as Machine;
  }

  sleep(seconds: number): Promise<void> {
    return this.world.scheduler.sleep(seconds * SECOND_US);
  }

  setDisks(ids: readonly number[], seconds: number): void {
    const us = seconds * SECOND_US;
    for (const id of ids) this.machine(id).diskUs = seconds === 0 ? HEALTHY_DISK_US : { min: us, max: us };
  }

  cutPower(id: number): void {
    this.machine(id).crash({ keep: "all", linger: false });
  }

  /** Replaces leader 0 by member 1, in a change that takes 20 s because of these members' disks. */
  async changeSlowly(slow: readonly number[]): Promise<void> {
    this.setDisks(slow, 20);
    this.machine(0).crash({ keep: "all", linger: true });
    await this.sleep(2);
    this.setDisks(slow, 0);
    await this.sleep(24);
    expect(this.regency).toBe(1);
  }

  /** Sends a put, and returns the seconds until `OBSERVER` asks for another leader. */
  async patienceS(kv: Kv<string>): Promise<number> {
    const state = () => this.machine(OBSERVER).replica?.core.state ?? expect.unreachable();
    const [{ regency }, sinceUs] = [state(), this.world.nowUs];
    void kv.put("k", "v").catch(() => undefined);
    while (state().wantedRegency <= regency) await this.sleep(0.05);
    return (this.world.nowUs - sinceUs) / SECOND_US;
  }
}

describe("a correct leader", () => {
  it.each([
    [5, { usual: 4, most: 4 }],
    // About every third schedule needs 9 changes.
    [30, { usual: 7, most: 9 }],
  ])(
    "is found although every leader's proposals are %i s late, for a reason that nobody sees",
    async (lateS, limit) => {
      const changes: number[] = [];
      for (let seed = 1; seed <= 8; seed++) {
        const situation = new Situation(ALL, seed);
        await situation.play((kv) => {
          situation.lateS.fill(lateS);
          return kv.put("k", "v");
        });
        changes.push(situation.regency);
      }
      expect(Math.min(...changes)).toBeLessThanOrEqual(limit.usual);
      expect(Math.max(...changes)).toBeLessThanOrEqual(limit.most);
    },
  );

  it("is seldom replaced if syncs take anything from 0 to 10 s", async () => {
    // About half of the schedules have a change, and a few have two, so four seeds can exceed one change each by
    // chance.
    const seeds = [1, 2, 3, 4, 5, 6, 7, 8];
    let changes = 0;
    for (const seed of seeds) {
      const situation = new Situation([], seed);
      await situation.play(async (kv) => {
        for (const id of ALL) situation.machine(id).diskUs = { min: 500, max: 10 * SECOND_US };
        for (let left = 60; left > 0; left--) await kv.put("k", "v");
      });
      changes += situation.regency;
    }
    expect(changes).toBeLessThanOrEqual(seeds.length);
  });

  it("stays while its batch arrives at a quarter of the minimum rate", async () => {
    const outcome = await congested({ mbit: 1, valueBytes: 300_000, seconds: 10, bystanderTimeoutMs: 60_000 });
    expect(outcome.suspicions).toEqual({});
  });
});

describe("a leader that has failed is suspected", () => {
  it("after 2 T if it is silent, however slow the disks are", async () => {
    const situation = new Situation();
    const seconds = await situation.play(async (kv) => {
      situation.setDisks(ALL, 8);
      await kv.put("k", "v");
      situation.cutPower(0);
      return situation.patienceS(kv);
    });
    expect(seconds).toBeLessThan(4);
  });

  it("after 4 T if it is silent, however often T has doubled", async () => {
    const situation = new Situation(ALL);
    const seconds = await situation.play(async (kv) => {
      situation.lateS.fill(Number.POSITIVE_INFINITY);
      void kv.put("k", "v").catch(() => undefined);
      while (situation.regency < 5) await situation.sleep(0.05);
      await situation.sleep(0.5);
      situation.cutPower(1);
      return situation.patienceS(kv);
    });
    expect(seconds).toBeLessThan(5);
  });

  it("in the usual time, although the change before it has waited for an absent member", async () => {
    const situation = new Situation([1]);
    const seconds = await situation.play(async (kv) => {
      situation.lateS[1] = Number.POSITIVE_INFINITY;
      situation.machine(3).pause();
      situation.machine(0).crash({ keep: "all", linger: true });
      await situation.sleep(30);
      situation.machine(3).resume();
      while (situation.regency === 0) await situation.sleep(0.05);
      return situation.patienceS(kv);
    });
    expect(seconds).toBeLessThan(3);
  });

  type Row = [string, slow: number[], (situation: Situation, kv: Kv<string>) => Promise<unknown>];
  it.each<Row>([
    ["a fast instance", [1, 3], (_, kv) => kv.put("k", "v")],
    ["a probe of the observer's own disk", ALL, (situation) => situation.sleep(10)],
    ["four times its length without a decision", [1, 3], (situation) => situation.sleep(80)],
    [
      "16 times its length, although every instance is slow",
      [1, 3],
      async (situation, kv) => {
        situation.world.network.distanceUs = (from, to) => (from < 4 && to < 4 ? 0.55 * SECOND_US : 1_000);
        for (let left = 11; left > 0; left--) await Promise.all([kv.put("k", "v"), situation.sleep(30)]);
      },
    ],
  ])("in the usual time once a slow leader change has ended with %s", async (_, slow, end) => {
    const situation = new Situation([1]);
    const seconds = await situation.play(async (kv) => {
      await situation.changeSlowly(slow);
      await end(situation, kv);
      situation.drops = ["STOP"];
      situation.lateS[1] = Number.POSITIVE_INFINITY;
      return situation.patienceS(kv);
    });
    expect(seconds).toBeLessThan(12);
  });
});

describe("a follower's deadline", () => {
  /** From the request's arrival at `OBSERVER`. */
  async function afterArrivalS(situation: Situation, kv: Kv<string>): Promise<number> {
    situation.drops = ["STOP"];
    void kv.put("k", "v").catch(() => undefined);
    const core = situation.machine(OBSERVER).replica?.core ?? expect.unreachable();
    while (core.queue.pending === 0) await situation.sleep(0.01);
    return situation.patienceS(kv);
  }

  it.each<[string, number, tardy: number[], (situation: Situation, kv: Kv<string>) => Promise<number>]>([
    [
      "2 T and three syncs of 3 s",
      11,
      [0],
      async (situation, kv) => {
        situation.setDisks(ALL, 3);
        await kv.put("k", "v");
        situation.lateS[0] = Number.POSITIVE_INFINITY;
        return afterArrivalS(situation, kv);
      },
    ],
    [
      "2 T and six round trips of 400 ms, also for a dead leader",
      4.4,
      [],
      async (situation, kv) => {
        situation.world.network.distanceUs = (from, to) => (from < 4 && to < 4 ? 0.2 * SECOND_US : 1_000);
        await situation.sleep(70);
        situation.cutPower(0);
        return afterArrivalS(situation, kv);
      },
    ],
    [
      "8 T for the SYNC after four changes",
      8,
      ALL,
      async (situation, kv) => {
        situation.lateS.fill(Number.POSITIVE_INFINITY);
        void kv.put("k", "v").catch(() => undefined);
        while (situation.regency < 4) await situation.sleep(0.01);
        return situation.patienceS(kv);
      },
    ],
    [
      "the rest of the 16 s for which a change of 4 s counts",
      11,
      [1],
      async (situation, kv) => {
        situation.setDisks([1, 3], 4);
        situation.machine(0).crash({ keep: "all", linger: true });
        await situation.sleep(2);
        situation.setDisks([1, 3], 0);
        while (situation.regency < 1) await situation.sleep(0.01);
        await situation.sleep(5);
        situation.lateS[1] = Number.POSITIVE_INFINITY;
        situation.drops = ["STOP"];
        return situation.patienceS(kv);
      },
    ],
    [
      "2 T and the 3 s in which a link of the minimum rate carries the proposal",
      5,
      [0, 1, 3],
      async (situation, kv) => {
        situation.drops = ["WRITE", "STOP"];
        void kv.put("k", "v".repeat(500_000)).catch(() => undefined);
        return situation.patienceS(kv);
      },
    ],
  ])("is %s", async (_, seconds, tardy, measure) => {
    const situation = new Situation(tardy);
    const measured = await situation.play((kv) => measure(situation, kv));
    expect(Math.abs(measured - seconds)).toBeLessThan(0.3);
  });
});
