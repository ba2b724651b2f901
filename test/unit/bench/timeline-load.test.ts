// Tier: slow-unit
/** The timeline load generator: its pacing, and that its checks detect a faulty store. */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/index.ts";
import { nextDueMs, TimelineLoad } from "../../bench/timeline/timeline-load.ts";

interface Stored {
  readonly value: string;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
}

/** A minimal in-memory store. It acknowledges but drops the first write to a key that contains `forgets`. */
function store(forgets: string | null): { kv: Kv<string>; entries: Map<string, Stored>; forgotten: string[] } {
  const entries = new Map<string, Stored>();
  const forgotten: string[] = [];
  let revision = 0n;
  const kv = {
    async put(key: string, value: string) {
      revision++;
      const { createRevision = revision, version = 0n } = entries.get(key) ?? {};
      const entry = { value, createRevision, modRevision: revision, version: version + 1n };
      if (forgets !== null && key.includes(forgets) && forgotten.length === 0) forgotten.push(key);
      else entries.set(key, entry);
      return { revision, createRevision, version: entry.version };
    },
    async get(key: string) {
      const entry = entries.get(key);
      return entry ? { key, ...entry } : null;
    },
    async *range({ prefix }: { prefix: string }) {
      for (const [key, { value }] of entries) if (key.startsWith(prefix)) yield { key, value };
    },
  };
  return { kv: kv as unknown as Kv<string>, entries, forgotten };
}

/** Runs at least 500 operations from two clients. */
async function loaded(kv: Kv<string>): Promise<TimelineLoad> {
  const load = new TimelineLoad({ clients: [kv, kv], perSecond: 20_000, valueBytes: 20, name: "test" });
  await expect.poll(() => load.answers.length, { interval: 5 }).toBeGreaterThan(500);
  await load.stop();
  return load;
}

test("the load checker finds no lost write and a linearizable history on a correct store", async () => {
  const { kv, entries } = store(null);
  const load = await loaded(kv);
  expect(await load.lost()).toEqual([]);
  expect(await load.violation()).toBeNull();
  const kept = [...entries.keys()].filter((key) => key.startsWith("test/kept/"));
  expect(load.acknowledged).toBe(kept.length);
  expect(kept.length).toBeGreaterThan(50);
  expect(load.recorded).toBeGreaterThan(500);
});

test("the load checker detects a lost acknowledged write to a write-once key", async () => {
  const { kv, forgotten } = store("/kept/");
  const load = await loaded(kv);
  expect(forgotten).toHaveLength(1);
  expect(await load.lost()).toEqual(forgotten);
});

test("the load checker reports a lost acknowledged write to a shared key as not linearizable", async () => {
  const { kv } = store("/shared/");
  const load = await loaded(kv);
  expect(await load.violation()).toContain("not linearizable");
});

test("the benchmark's fixed-rate load generator skips the requests that it missed during a slow operation, without shifting its schedule", () => {
  expect(nextDueMs(1_000, { periodMs: 50, nowMs: 1_004 })).toBe(1_050);
  expect(nextDueMs(1_000, { periodMs: 50, nowMs: 1_050 })).toBe(1_050);
  expect(nextDueMs(1_000, { periodMs: 50, nowMs: 3_026 })).toBe(3_050);
  expect(nextDueMs(1_000, { periodMs: 0, nowMs: 1_004 })).toBe(1_004);
});
