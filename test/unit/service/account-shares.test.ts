/**
 * From level 9 on, nine accounts cannot use up what a tenth needs (protocol section 8, "Work and results"; section 3,
 * "Client eviction").
 */
import { describe, expect, test } from "vitest";
import { type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { BATCH_RESULTS_BYTES_MAX } from "../../../server/service/result-room.ts";
import { Refusal, refusable } from "../../../server/service/store/refusal.ts";
import { type Work, WorkMeter } from "../../../server/service/store/work.ts";
import { LEVEL_8, LEVEL_9 } from "../../support/levels.ts";
import { ALICE, Bench, type BenchOptions, command, get, put, request, resolve, resultsOf } from "./fixtures.ts";

const MIB = 1024 * 1024;
const LEVELS = [LEVEL_8, LEVEL_9];

const clients = (count: number): Digest[] => Array.from({ length: count }, (_, at) => nodeCrypto.sha256(utf8(`${at}`)));
const noop = (replyBytes: number): Uint8Array[] => [command({ type: "noop", payload: EMPTY, replyBytes })];

function benchAt(level: number, options: BenchOptions = {}): Bench {
  return new Bench({ store: new Map([["mlevel", Uint8Array.of(0, 0, 0, level)]]), ...options });
}

describe("the results of a batch", () => {
  const greedy = (count: number, each: number) =>
    clients(count).flatMap((client) =>
      Array.from({ length: each }, (_, at) => request({ client, sequence: at + 1, commands: noop(2 * MIB) })),
    );

  test("leave room for an account's read after those of nine others and its own replays, from protocol level 9 on", () => {
    const answers = LEVELS.map((level) => {
      const old = request({ commands: noop(60_000) });
      const own = request({ sequence: 2, commands: [put("a"), get("a")] });
      const replies = benchAt(level).batch([old, ...greedy(9, 3), ...new Array<Request>(40).fill(old), own]);
      return resultsOf(replies.at(-1) ?? { result: null })[1];
    });
    expect(answers).toMatchObject([{ code: "BUSY" }, { type: "found" }]);
  });

  test("stay bounded if RESOLVEs repeat a cached result, from protocol level 9 on", () => {
    const bounded = LEVELS.map((level) => {
      const again = Array.from({ length: 700 }, (_, at) => resolve({ sequence: 1 }, { sequence: 2 + at }));
      const replies = benchAt(level).batch([request({ commands: noop(60_000) }), ...again]);
      return replies.reduce((sum, { result }) => sum + (result?.length ?? 0), 0) < BATCH_RESULTS_BYTES_MAX + MIB;
    });
    expect(bounded).toEqual([false, true]);
  });

  test("stay bounded however many accounts it has", () => {
    const replies = benchAt(LEVEL_9).batch(greedy(90, 2));
    const bytes = replies.reduce((sum, { result }) => sum + (result?.length ?? 0), 0);
    expect(bytes).toBeLessThan(2 * BATCH_RESULTS_BYTES_MAX);
  });
});

describe("the work of a batch", () => {
  const value = new Uint8Array(VALUE_BYTES_MAX);
  const version = { createRevision: 1, modRevision: 1, version: 1, lease: "", value: () => value };

  /** How many steps each client gets, one client after the other. */
  function stepsOf(level: number, batch: readonly Digest[], step: (work: Work) => unknown): number[] {
    const meter = new WorkMeter(() => level);
    return batch.map((client) => {
      let steps = 0;
      while (!(refusable(() => step(meter.inBatch(client))) instanceof Refusal)) steps++;
      return steps;
    });
  }

  test.each<[string, (work: Work) => unknown, number]>([
    ["renewals of 100 leases", (work) => work.renew(100), 15],
    ["reads of the largest value", (work) => work.read(version), 3],
  ])("leaves an account %s after nine others, from protocol level 9 on", (_, step, reserved) => {
    expect(LEVELS.map((level) => stepsOf(level, clients(10), step).at(-1))).toEqual([0, reserved]);
  });

  test("stays bounded however many accounts it has", () => {
    const pages = stepsOf(LEVEL_9, clients(100), (work) => work.scan(10_000));
    expect(pages.reduce((a, b) => a + b)).toBeLessThanOrEqual(200);
  });
});

test("nine clients with large cached replies cannot evict one within its share, from protocol level 9 on", () => {
  const statuses = LEVELS.map((level) => {
    const bench = benchAt(level, { limits: { repliesBytesMax: 400_000 } });
    const own = request({ commands: noop(1_000) });
    bench.one(own, 1);
    bench.batch(
      clients(9).map((client) => request({ client, commands: noop(60_000) })),
      2,
    );
    bench.restart();
    bench.batch([], 3);
    expect(bench.executor.governed.clients, "the table is within its limit again").toBeLessThanOrEqual(8);
    return bench.executor.screening.lookup(request({ client: ALICE, commands: own.commands }))?.status;
  });
  expect(statuses).toEqual(["ACKED", "OK"]);
});
