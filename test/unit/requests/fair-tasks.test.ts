import { describe, expect, it } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  BUSY_MAX,
  BUSY_PER_CLIENT_MAX,
  BUSY_WINDOW_US,
  CLIENT_FRAME_BYTES_MAX,
  WAITING_BYTES_MAX,
  WAITING_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import { BusyAllowance } from "../../../server/requests/busy-allowance.ts";
import { FairTasks } from "../../../server/requests/fair-tasks.ts";

const [flooder, polite] = ["flooder", "polite"] as Digest[] as [Digest, Digest];
const SMALL = { cost: 1_024, bytes: 100 };

describe("the per-client fair task queue", () => {
  it("lets a client with many tasks delay another by only one round", () => {
    const tasks = new FairTasks<string>();
    for (let index = 0; index < 200; index++) tasks.add(flooder, "flood", SMALL);
    tasks.add(polite, "one", SMALL);
    const done: string[] = [];
    tasks.run(
      () => done.length < 10,
      (task) => {
        done.push(task);
        return 0;
      },
    );
    expect(done.indexOf("one")).toBeLessThan(3);
    expect(done).toHaveLength(10);
    expect(tasks.size).toBe(191);
  });

  it("serves a client less often after its tasks cost more than estimated", () => {
    const tasks = new FairTasks<Digest>();
    for (let index = 0; index < 100; index++) for (const client of [flooder, polite]) tasks.add(client, client, SMALL);
    const done = new Map([flooder, polite].map((client) => [client, 0]));
    tasks.run(
      () => (done.get(polite) ?? 0) < 50,
      (client) => {
        done.set(client, (done.get(client) ?? 0) + 1);
        return client === flooder ? 20 * SMALL.cost : 0;
      },
    );
    expect(done.get(flooder)).toBeLessThan(6);
  });

  it("limits the tasks per client and the total bytes", () => {
    const tasks = new FairTasks<number>();
    for (let index = 0; index < WAITING_PER_CLIENT_MAX; index++) {
      expect(tasks.room(flooder, 100)).toBe(true);
      tasks.add(flooder, index, SMALL);
    }
    expect(tasks.room(flooder, 100)).toBe(false);
    expect(tasks.room(polite, 100), "another client has room").toBe(true);
    for (let client = 0; tasks.room(`${client}`, 2 ** 20); client++)
      tasks.add(`${client}`, 0, { cost: 1, bytes: 2 ** 20 });
    expect(tasks.size - WAITING_PER_CLIENT_MAX).toBe(WAITING_BYTES_MAX / 2 ** 20 - 1);
    tasks.run(
      () => true,
      () => 0,
    );
    expect(tasks.room(polite, 2 ** 20)).toBe(true);
  });
});

describe("the rate limit on BUSY replies", () => {
  it("applies per client and in total, and resets in the next time window", () => {
    const allowance = new BusyAllowance();
    const told = (client: string, nowUs: number): number => {
      let count = 0;
      while (allowance.tryTake(client as Digest, nowUs)) count++;
      return count;
    };
    expect(told("a", 5)).toBe(BUSY_PER_CLIENT_MAX);
    let total = BUSY_PER_CLIENT_MAX;
    for (let client = 0; client < 100; client++) total += told(`client ${client}`, BUSY_WINDOW_US - 1);
    expect(total).toBe(BUSY_MAX);
    expect(told("a", BUSY_WINDOW_US)).toBe(BUSY_PER_CLIENT_MAX);
  });
});

it("one client cannot use up the byte limit of the fair task queue", () => {
  const tasks = new FairTasks<number>();
  const size = { cost: 1, bytes: 2 ** 20 };
  while (tasks.room("a", size.bytes)) tasks.add("a", 0, size);
  expect([tasks.size, tasks.room("b", size.bytes)]).toEqual([16, true]);
});

it.each([2 ** 20, 2 ** 16])("nine clients with tasks of %i bytes leave room for another's largest task", (bytes) => {
  const tasks = new FairTasks<number>();
  for (const client of "abcdefghi") while (tasks.room(client, bytes)) tasks.add(client, 0, { cost: 1, bytes });
  expect(tasks.room("j", CLIENT_FRAME_BYTES_MAX)).toBe(true);
});
