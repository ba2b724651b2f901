/** Administrators set how much history the store keeps (docs/internals/store.md, "History"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { HISTORY_LIMITS } from "../../../protocol/base/limits.ts";
import { decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import { encodeRetention, type Retention } from "../../../protocol/ordering/settings.ts";
import { LEVEL_2, LEVEL_4 } from "../../support/levels.ts";
import { type Bench, only } from "./fixtures.ts";
import { benchAt, NOW, statement } from "./upgrade-fixture.ts";

const LOWEST: Retention = {
  seconds: HISTORY_LIMITS.seconds.min,
  changes: HISTORY_LIMITS.changes.min,
  bytes: HISTORY_LIMITS.bytes.min,
};

function order(bench: Bench, retention: Retention, number: number) {
  const reply = only(bench.batch([statement("history", encodeRetention(retention), { number: NOW * 1000 + number })]));
  return decodeAdministrationResult(reply.result ?? EMPTY);
}

test("from level 4 on, history retention limits below the minimum are refused", () => {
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

test("at level 2, history retention limits below the level 4 minimum are accepted and stored", () => {
  const bench = benchAt(LEVEL_2);
  const low = { seconds: 1, changes: 2, bytes: 3 };
  expect(order(bench, low, 10)).toEqual({ type: "executed" });
  expect(order(bench, low, 10)).toEqual({ type: "executed" });
  bench.restart();
  expect(bench.store.get("mhistory")).toEqual(Uint8Array.from(encodeRetention(low)));
});
