// Tier: slow-unit
/** A mirror follows its cluster (protocol section 12, "Mirrors"), on simulated time. */

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { follow, type Source } from "../../../../apps/mirror/follower.ts";
import { type Head, MirroredKeys } from "../../../../apps/mirror/mirrored-keys.ts";
import { answerOf, type Served } from "../../../../apps/mirror/routes.ts";
import { reporter } from "../../../../cli/mirror/run-mirror.ts";
import { aborted, pause } from "../../../../client/base/cancelling.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import type { Clock } from "../../../../client/base/ports.ts";
import { declinedError } from "../../../../client/proofs/declines.ts";
import { MirrorAnswers } from "../../../../client/proofs/mirror-answers.ts";
import { latin1 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { fillHeap } from "../../../support/full-heap.ts";
import { testIo } from "../../cli/streams.ts";
import { crypto } from "../../protocol/view-fixture.ts";
import { SignedStore } from "./signed-store.ts";

const START_MS = 1_800_000_000_100;
const clock: Clock = {
  ...systemClock(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};
const advance = (ms: number) => vi.advanceTimersByTimeAsync(ms);

beforeEach(
  () => void vi.useFakeTimers({ now: START_MS, toFake: ["setTimeout", "clearTimeout", "Date", "performance"] }),
);
afterEach(() => void vi.useRealTimers());

/** Each call takes 10 ms, and a page has one entry. */
class Cluster extends SignedStore implements Omit<Source, "head" | "changes"> {
  readonly calls = { now: 0, page: 0, head: 0, changes: 0 };
  readonly failing: { [call in keyof Source]?: QuorateError | undefined } = {};
  /** The watch delivers at most this many changes. */
  delivered = Number.POSITIVE_INFINITY;
  /** The watch skips this key. */
  lost: string | null = null;
  headsEveryMs = 1_000;

  async #call(name: keyof Source, signal: AbortSignal): Promise<void> {
    await pause(clock, 10, signal);
    const failure = signal.aborted ? aborted(signal) : this.failing[name];
    if (failure) throw failure;
  }

  async now(signal: AbortSignal) {
    this.calls.now++;
    await this.#call("now", signal);
    return { revision: this.revision, timeMs: Date.now() };
  }

  async page(after: string | undefined, signal: AbortSignal) {
    this.calls.page++;
    await this.#call("page", signal);
    const rest = [...this.at(this.revision)]
      .filter(([key]) => key > (after ?? ""))
      .sort(([a], [b]) => (a < b ? -1 : 1));
    return {
      entries: rest.slice(0, 1),
      revision: this.revision,
      continuation: rest[1] ? (rest[0]?.[0] ?? null) : null,
    };
  }

  get source(): Source {
    return {
      now: (signal) => this.now(signal),
      page: (after, signal) => this.page(after, signal),
      changes: (after, signal) => this.#watch(after, signal),
      head: async (timeMs, signal) => {
        this.calls.head++;
        await this.#call("head", signal);
        if (timeMs % this.headsEveryMs !== 0) throw declinedError("HEAD_GONE");
        return this.head({
          timeMs,
          revision: this.changes.findLast((change) => change.timeMs < timeMs)?.revision ?? 0,
        });
      },
    };
  }

  async *#watch(after: number, signal: AbortSignal) {
    this.calls.changes++;
    for (let next = this.changes.filter(({ revision }) => revision <= after).length, round = 1; ; round++) {
      await this.#call("changes", signal);
      for (const change of this.changes.slice(next, this.delivered)) {
        next++;
        if (change.key.startsWith(this.prefix) && change.key !== this.lost) yield change;
      }
      if (round % 1_000 === 0 && next === this.changes.length) yield this.revision;
    }
  }
}

function mirrorOf(cluster: Cluster, everyMs = 1_000) {
  const served: Served = { keys: new MirroredKeys(crypto), prefix: "pub/", everyMs, problem: null };
  const io = testIo();
  const reports = reporter(io, served, { prefix: "pub/", format: "simple", url: "URL" });
  const heads: Head[] = [];
  const onHead = (head: Head, isLate?: boolean): void => reports.onHead(heads[heads.push(head) - 1] as Head, isLate);
  const stop = new AbortController();
  const options = { source: cluster.source, keys: served.keys, clock, everyMs, ...reports, onHead };
  const ended = follow(options, stop.signal).catch((error: unknown) => error);
  onTestFinished(() => stop.abort());
  const reader = new MirrorAnswers(cluster.notary.trust(), { maxAgeMs: Number.POSITIVE_INFINITY, minRevision: 0 });
  return {
    ...{ io, served, heads, ended, stop },
    health: () => JSON.parse(latin1(answerOf(served, "/health").body)),
    /** The served values, verified as a reader would. */
    values() {
      const asked = { range: { from: "pub/", to: "pub0" }, minRevision: 0 };
      const { entries } = reader.accept(answerOf(served, "/range").body, asked);
      return Object.fromEntries(entries.map(({ key, value }) => [key.slice(4), latin1(value)]));
    },
  };
}

async function started(everyMs?: number) {
  const cluster = new Cluster({ "pub/a": "1", "pub/b": "2", other: "3" });
  const mirror = mirrorOf(cluster, everyMs);
  expect(mirror.health()).toMatchObject({ status: "starting" });
  await advance(1_100);
  expect([mirror.values(), mirror.io.out()]).toEqual([{ a: "1", b: "2" }, "mirror  URL\n"]);
  return { cluster, mirror };
}

test("a mirror serves a write only after its next refresh, and reads cause no requests to the cluster", async () => {
  const { cluster, mirror } = await started(5_000);
  cluster.write({ "pub/a": null, "pub/c": "4" });
  cluster.write({ other: "5" });
  const before = { ...cluster.calls };
  await advance(3_700);
  for (let read = 0; read < 10; read++) expect(mirror.values()).toEqual({ a: "1", b: "2" });
  await advance(300);
  expect(mirror.values()).toEqual({ b: "2", c: "4" });
  expect(cluster.calls).toEqual({ ...before, now: before.now + 1, head: before.head + 1 });
  mirror.stop.abort();
  expect([await mirror.ended, mirror.io.err()]).toEqual([undefined, ""]);
});

test("a mirror keeps serving its old signed state until all changes for the new one have arrived", async () => {
  const { cluster, mirror } = await started();
  cluster.delivered = cluster.changes.length + 2;
  cluster.write({ "pub/a": null, "pub/new": "5", "pub/b": "6" });
  await advance(3_000);
  expect(mirror.values()).toEqual({ a: "1", b: "2" });
  cluster.delivered = Number.POSITIVE_INFINITY;
  await advance(100);
  expect([mirror.values(), cluster.calls.changes]).toEqual([{ b: "6", new: "5" }, 1]);
});

test("a mirror serves verifiable answers under continuous writes, including writes during its initial load", async () => {
  const cluster = new Cluster(Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`pub/${at}`, "0"])));
  const mirror = mirrorOf(cluster);
  for (let step = 0; step < 400; step++) {
    cluster.write({ [`pub/${(step * 7) % 23}`]: step % 5 === 0 ? null : `${step}` });
    await advance(10);
    if (mirror.heads.length > 0) mirror.values();
  }
  expect([mirror.heads.length, mirror.io.err()]).toEqual([4, ""]);
});

test("a mirror reloads its prefix if its watch is compacted, and serves its old signed state meanwhile", async () => {
  const { cluster, mirror } = await started();
  cluster.failing.changes = new QuorateError("COMPACTED", "gone");
  cluster.failing.page = new QuorateError("TIMEOUT", "timed out");
  cluster.write({ "pub/a": null, "pub/c": "4" });
  await advance(100);
  cluster.failing.changes = undefined;
  await advance(3_000);
  expect(mirror.values()).toEqual({ a: "1", b: "2" });
  cluster.failing.page = undefined;
  await advance(2_000);
  expect(mirror.values()).toEqual({ b: "2", c: "4" });
  expect(mirror.io.err()).toMatch(
    /is reloading the prefix \[COMPACTED\]\n.*\[TIMEOUT\]\n.*up to date, at revision 2\n$/,
  );
});

test("a mirror whose keys do not match a newly signed Merkle root keeps serving its old state and reloads the keys", async () => {
  const { cluster, mirror } = await started();
  cluster.lost = "pub/a";
  cluster.write({ "pub/a": "lost" });
  await advance(5_000);
  expect(mirror.values()).toEqual({ a: "1", b: "2" });
  await advance(7_000);
  expect([mirror.values(), mirror.io.err()]).toEqual([{ a: "lost", b: "2" }, expect.stringContaining("do not match")]);
});

test("a mirror ends with MEMORY_FULL when its keys outgrow the heap, during or after its first load", async () => {
  const { cluster, mirror } = await started();
  fillHeap();
  const loading = mirrorOf(cluster);
  await advance(1_100);
  expect([await mirror.ended, await loading.ended]).toMatchObject([{ code: "MEMORY_FULL" }, { code: "MEMORY_FULL" }]);
  expect(loading.heads).toEqual([]);
});

test("a stale mirror answers /value with an error until it has a new head, and goes on serving proofs", async () => {
  const { cluster, mirror } = await started();
  const targets = ["/value?key=pub/a", "/value?key=pub/none", "/get?key=pub/a", "/range", "/views", "/health"];
  const statuses = () => targets.map((target) => answerOf(mirror.served, target).status);
  cluster.failing.now = new QuorateError("NOT_PERMITTED", "the grant was revoked");
  await advance(11_000);
  expect(statuses()).toEqual([200, 404, 200, 200, 200, 200]);
  await advance(1_000);
  expect(statuses()).toEqual([503, 503, 200, 200, 200, 503]);
  expect(answerOf(mirror.served, "/value?key=pub/a").keepSeconds).toBe(1);
  cluster.failing.now = undefined;
  await advance(1_100);
  expect(statuses()).toEqual([200, 404, 200, 200, 200, 200]);
});

test("during a cluster outage a mirror serves its last signed state, logs the outage once and turns unhealthy", async () => {
  const { cluster, mirror } = await started();
  cluster.failing.now = new QuorateError("QUORUM_UNAVAILABLE", "replica 2 at 10.0.0.2 is down");
  await advance(5_000);
  expect(mirror.health()).toMatchObject({ status: "ok", problem: "QUORUM_UNAVAILABLE" });
  await advance(60_000);
  expect([mirror.values(), answerOf(mirror.served, "/health").status]).toEqual([{ a: "1", b: "2" }, 503]);
  expect(mirror.health()).toMatchObject({ status: "stale", revision: "1", keys: 2, problem: "QUORUM_UNAVAILABLE" });
  cluster.failing.now = undefined;
  await advance(1_100);
  expect(mirror.health()).toMatchObject({ status: "ok", problem: null });
  expect(mirror.io.err().split("\n")).toHaveLength(3);
});

test("a mirror that gets no signed tree heads from the replicas coalesces old changes of a key and catches up later", async () => {
  const { cluster, mirror } = await started();
  const stage = vi.spyOn(mirror.served.keys, "stage");
  cluster.failing.head = declinedError("NOT_MIRRORED");
  for (let second = 0; second < 60; second++) {
    cluster.write({ "pub/a": `${second}` });
    await advance(1_000);
  }
  expect(stage.mock.calls.length).toBeGreaterThan(25);
  expect(mirror.values()).toEqual({ a: "1", b: "2" });
  cluster.failing.head = undefined;
  await advance(2_000);
  expect([mirror.values(), cluster.calls.changes]).toEqual([{ a: "59", b: "2" }, 1]);
});

test("a mirror stays up to date without errors when the replicas sign tree heads less often than it polls", async () => {
  const { cluster, mirror } = await started();
  await advance(8_000);
  cluster.headsEveryMs = 8_000;
  await advance(3_000);
  expect(mirror.health().timeMs % 8_000).toBe(1_000);
  cluster.write({ "pub/a": "new" });
  await advance(8_000);
  expect([mirror.values(), mirror.io.err()]).toEqual([{ a: "new", b: "2" }, ""]);
  expect(cluster.calls.now).toBeLessThan(28);
});

test("a mirror keeps its state and reports a problem if the cluster's revision has gone backwards", async () => {
  const { cluster, mirror } = await started();
  cluster.revision = cluster.changes.length = 0;
  await advance(3_000);
  expect([mirror.values(), mirror.health().problem]).toEqual([{ a: "1", b: "2" }, "WENT_BACK"]);
});

test.each([
  ["NOT_MIRRORED", 'add exactly this prefix to "mirrored" in node.yaml'],
  ["NOT_PERMITTED", "kv client grant --read"],
  ["LEVEL_TOO_LOW", "kv view upgrade"],
] as const)(
  "a starting mirror that the replicas refuse with %s exits with advice before it loads any keys",
  async (code, advice) => {
    const cluster = new Cluster({ "pub/a": "1" });
    cluster.failing.head = declinedError(code);
    const { ended } = mirrorOf(cluster);
    await advance(100);
    expect([await ended, cluster.calls.page]).toMatchObject([{ code, message: expect.stringContaining(advice) }, 0]);
  },
);

test("a starting mirror responds with 503 and retries until the replicas are ready", async () => {
  const cluster = new Cluster({ "pub/a": "1" });
  cluster.failing.head = new QuorateError("TIMEOUT", "timed out");
  const mirror = mirrorOf(cluster);
  await advance(3_000);
  expect([answerOf(mirror.served, "/get?key=pub/a").status, mirror.io.out()]).toEqual([503, ""]);
  cluster.failing.head = undefined;
  await advance(2_000);
  expect(mirror.values()).toEqual({ a: "1" });
});

test("a mirror whose watch lags reports it once, and is up to date only when it reaches a head in time", async () => {
  const { cluster, mirror } = await started();
  cluster.delivered = cluster.changes.length;
  cluster.write({ "pub/a": "5" });
  await advance(13_000);
  expect(mirror.health()).toMatchObject({ status: "stale", problem: "BEHIND" });
  cluster.write({ "pub/a": "6" });
  await advance(1_000);
  cluster.delivered++;
  await advance(13_000);
  expect(mirror.values()).toMatchObject({ a: "5" });
  expect(mirror.io.err()).toMatch(/^kv: .* waited 10 s for the changes up to revision 2; .*\n$/);
  cluster.delivered++;
  await advance(2_000);
  expect(mirror.health()).toMatchObject({ status: "ok", problem: null });
  expect(mirror.io.err()).toContain("up to date, at revision 3");
});

test("a mirror reports a slow first load, and completes it", async () => {
  const cluster = new Cluster({ "pub/a": "1", "pub/b": "2", "pub/c": "3" });
  const page = cluster.page.bind(cluster);
  cluster.page = (after, signal) => pause(clock, 6_000, signal).then(() => page(after, signal));
  const mirror = mirrorOf(cluster);
  await advance(13_000);
  expect(mirror.health()).toMatchObject({ status: "starting", problem: "BEHIND" });
  await advance(7_000);
  expect(mirror.health()).toMatchObject({ status: "ok", keys: 3, problem: null });
});
