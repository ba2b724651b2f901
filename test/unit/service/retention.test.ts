/** Administrators set how much history the store keeps (docs/internals/store.md, "History"). */
import { expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { HISTORY_LIMITS } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import { encodeRetention, type Retention } from "../../../protocol/ordering/settings.ts";
import { LEVEL_2, LEVEL_4 } from "../../support/levels.ts";
import { type Bench, only } from "./fixtures.ts";
import { batchOf, benchAt, NOW, statement, upgrade } from "./upgrade-fixture.ts";

const LOWEST: Retention = {
  seconds: HISTORY_LIMITS.seconds.min,
  changes: HISTORY_LIMITS.changes.min,
  bytes: HISTORY_LIMITS.bytes.min,
};

function order(bench: Bench, retention: Retention, number: number) {
  const reply = only(bench.batch([statement("history", encodeRetention(retention), { number: NOW * 1000 + number })]));
  return decodeAdministrationResult(reply.result ?? EMPTY);
}

test("from protocol level 4 on, history retention limits below the minimum are refused", () => {
  const bench = benchAt(LEVEL_4);
  for (const [at, name] of (["seconds", "changes", "bytes"] as const).entries()) {
    const refusal = order(bench, { ...LOWEST, [name]: LOWEST[name] - 1 }, 10 + at);
    expect(refusal).toMatchObject({ type: "refused", code: "INVALID_ARGUMENT" });
  }
  expect(bench.store.has("mhistory")).toBe(false);
  expect(order(bench, LOWEST, 20)).toEqual({ type: "executed" });
  bench.restart();
  expect(bench.store.get("mhistory")).toEqual(Uint8Array.from(encodeRetention(LOWEST)));
});

test("history retention limits set at protocol level 2 stay in force at level 4, even if they are below its minimum", () => {
  const bench = benchAt(LEVEL_2);
  const low = { seconds: 1, changes: 2, bytes: 3 };
  expect(order(bench, low, 10)).toEqual({ type: "executed" });
  expect(order(bench, low, 10)).toEqual({ type: "executed" });
  for (let level = LEVEL_2 + 1; level <= LEVEL_4; level++) {
    const batch = batchOf(
      bench.executor.applied.instance + 1,
      [upgrade(level, { number: NOW * 1000 + 10 + level })],
      true,
    );
    bench.executor.execute(batch, nodeCrypto.sha256(utf8(`level ${level}`)));
  }
  expect([bench.executor.level, bench.executor.governed.retention]).toEqual([LEVEL_4, low]);
  bench.restart();
  expect([bench.executor.level, bench.executor.governed.retention]).toEqual([LEVEL_4, low]);
  expect(bench.store.get("mhistory")).toEqual(Uint8Array.from(encodeRetention(low)));
});
