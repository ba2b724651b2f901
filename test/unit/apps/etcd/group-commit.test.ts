/** When the API server holds writes back to send them together. */
import { expect, test } from "vitest";
import { GroupCommit } from "../../../../apps/etcd/group-commit.ts";
import { FakeClock } from "../../client/fake-replicas.ts";

/** An API server that has just answered a burst of `writers` writes. */
async function afterBurst({ writers = 100, utilization = 1, latencyMs = 10 } = {}) {
  const clock = new FakeClock();
  const groups = new GroupCommit(clock, () => utilization * clock.now);
  let sent = 0;
  const send = (): Promise<void> => {
    sent++;
    return new Promise((resolve) => clock.after(latencyMs, resolve));
  };
  /** Starts `count` writes, and returns how many writes are sent within `ms`. */
  const write = async (count: number, ms = 0): Promise<number> => {
    sent = 0;
    for (let at = 0; at < count; at++) void groups.run(send);
    await clock.advance(ms);
    return sent;
  };
  expect(await write(writers)).toBe(writers);
  await clock.advance(latencyMs);
  return { clock, groups, write };
}

test("the etcd API's group commit sends concurrent writes in two groups, each with half of the writers", async () => {
  const { write } = await afterBurst({ writers: 101 });
  expect([await write(50), await write(1), await write(49), await write(1)]).toEqual([0, 51, 0, 50]);
});

test.for([
  { latencyMs: 10, waitMs: 20 },
  { latencyMs: 5_000, waitMs: 50 },
])(
  "the etcd API's group commit delays a write by at most $waitMs ms if the cluster's latency is $latencyMs ms",
  async ({ latencyMs, waitMs }) => {
    const { write } = await afterBurst({ latencyMs });
    expect(await write(1, waitMs - 1)).toBe(0);
    expect(await write(1, 1)).toBe(2);
  },
);

test.for<[string, { writers?: number; utilization?: number }]>([
  ["only 15 concurrent writers", { writers: 15 }],
  ["an event loop that is only 20% busy", { utilization: 0.2 }],
])("the etcd API's group commit does not delay writes with %s", async ([, load]) => {
  const { write } = await afterBurst(load);
  expect(await write(1)).toBe(1);
});

test("the etcd API's group commit does not delay writes while hundreds are in flight", async () => {
  const { write } = await afterBurst({ writers: 1_000 });
  expect(await write(300)).toBe(300);
});

test("the etcd API's group commit stops delaying writes once the number of writers drops", async () => {
  const { write } = await afterBurst({ writers: 1_000 });
  for (let round = 0; round < 10; round++) await write(1, 30);
  expect(await write(1)).toBe(1);
});

test("in the etcd API's group commit, a failed write does not fail the others and no longer counts as in flight", async () => {
  const { groups, write } = await afterBurst({ writers: 16 });
  const failed = groups.run(() => Promise.reject(new Error("refused"))).catch(String);
  expect(await write(7, 10)).toBe(7);
  expect(await failed).toBe("Error: refused");
  expect(await write(15)).toBe(8);
});
