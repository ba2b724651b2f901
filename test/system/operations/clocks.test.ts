// Tier: system
/** Clocks that jump by minutes, hours and years while replicas run (protocol section 4, "Agreed time"). */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { compiled, run } from "../../support/programs.ts";
import { CLOCK } from "../../support/shifted-clock.ts";
import { SOAK, variants } from "../../support/soak.ts";

const MINUTE_S = 60;
const HOUR_S = 3_600;
const DAY_S = 86_400;
const YEAR_S = 365 * DAY_S;

class Clocks {
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
    writeFileSync(join(cluster.folder, "clock.cjs"), CLOCK);
  }

  #file(replica: number): string {
    return join(this.#cluster.folder, `clock-${replica}`);
  }

  set(aheadS: number, replicas = this.#cluster.ids): void {
    for (const replica of replicas) writeFileSync(this.#file(replica), String(aheadS));
  }

  async startAll(): Promise<void> {
    await this.#cluster.startAll((replica) => ({ env: this.#environment(this.#file(replica)) }));
  }

  /** The environment for a short-lived program whose clock is `aheadS` seconds ahead. */
  environment(aheadS: number): NodeJS.ProcessEnv {
    const file = join(this.#cluster.folder, "clock-of-a-client");
    writeFileSync(file, String(aheadS));
    return this.#environment(file);
  }

  #environment(CLOCK_FILE: string): NodeJS.ProcessEnv {
    return { NODE_OPTIONS: `--require=${join(this.#cluster.folder, "clock.cjs")}`, CLOCK_FILE };
  }
}

test("kv reads, writes and sets correct expiry times although the client's clock is off by hours or years", async () => {
  const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
  const clocks = new Clocks(cluster);
  const keys = (await cluster.kv(["id", "-o", "json"])).stdout;
  const { keys: hexKeys } = JSON.parse(keys) as { keys: string };
  for (const aheadS of variants([5 * YEAR_S, -2 * HOUR_S], [2 * HOUR_S, -50 * YEAR_S])) {
    const kv = (...args: string[]) =>
      run(compiled("cli/main"), ["--cluster", cluster.clusterPath, ...args], { env: clocks.environment(aheadS) });
    expect(await kv("put", "a", String(aheadS)), `${aheadS} s ahead`).toMatchObject({ code: 0 });
    expect((await kv("get", "a")).stdout).toContain(String(aheadS));
    const rights = ["--read-all", "--write-all", "--expires", "1h"];
    const granted = await kv("client", "grant", "--keys", hexKeys, ...rights, "-o", "json");
    expect(granted).toMatchObject({ code: 0, stderr: "" });
    const { expires } = JSON.parse(granted.stdout) as { expires: string };
    expect(Math.abs(Date.parse(expires) - Date.now() - HOUR_S * 1_000)).toBeLessThan(10 * MINUTE_S * 1_000);
  }
});

async function alarmsOf(cluster: TestCluster, replica: number): Promise<string[]> {
  return (await cluster.status(replica)).alarms.map(({ code }) => code);
}

if (SOAK)
  test("after all clocks are set back by 10 minutes, writes succeed and the TIME_AHEAD alarm reports the offset", async () => {
    const cluster = await TestCluster.create();
    const clocks = new Clocks(cluster);
    clocks.set(10 * MINUTE_S);
    await clocks.startAll();
    const kv = await cluster.connect();
    await kv.put("a", "1");
    clocks.set(0);
    const alarm = await eventually(async () => {
      await kv.put("a", "2");
      return (await cluster.status(1)).alarms.find(({ code }) => code === "TIME_AHEAD") ?? null;
    });
    expect(alarm.detail).toMatch(/ 10 min ahead of the clocks/);
    for (let count = 0; count < 20; count++) await kv.put("a", String(count));
    expect((await cluster.kv(["status"])).stdout).toMatch(/ALARM TIME_AHEAD/);
  });

if (SOAK)
  test("when the leader's clock jumps by a day in either direction, writes succeed and only the leader raises CLOCK_WRONG", async () => {
    const cluster = await TestCluster.create();
    const clocks = new Clocks(cluster);
    clocks.set(0);
    await clocks.startAll();
    const kv = await cluster.connect();
    await kv.put("a", "1");
    const { leader } = await cluster.status(0);
    for (const aheadS of [DAY_S, -DAY_S]) {
      clocks.set(aheadS, [leader]);
      await eventually(async () => {
        await kv.put("a", String(aheadS));
        return (await alarmsOf(cluster, leader)).includes("CLOCK_WRONG");
      });
    }
    const others = cluster.ids.filter((replica) => replica !== leader);
    expect((await Promise.all(others.map((replica) => alarmsOf(cluster, replica)))).flat()).toEqual([]);
  });

if (SOAK)
  test.each([
    ["years ahead", 5 * YEAR_S],
    ["50 years behind", -50 * YEAR_S],
    ["two hours behind", -2 * HOUR_S],
  ])(
    "a first leader whose clock is %s raises CLOCK_WRONG, and writes succeed without a leader change",
    async (_how, aheadS) => {
      const cluster = await TestCluster.create();
      const clocks = new Clocks(cluster);
      clocks.set(0);
      clocks.set(aheadS, [0]);
      await clocks.startAll();
      const kv = await cluster.connect();
      for (let count = 0; count < 20; count++) await kv.put("a", String(count));
      await eventually(async () => (await alarmsOf(cluster, 0)).includes("CLOCK_WRONG"));
      const others = [1, 2, 3].map((replica) => alarmsOf(cluster, replica));
      expect((await Promise.all(others)).flat(), "agreed time is not ahead").toEqual([]);
      expect((await cluster.status(0)).regency, "nobody is replaced for a clock").toBe(0);
    },
  );
