/** Reads whose results end with a date (protocol section 3, "Dated reads"), against fake replicas in fake time. */
import { expect, test } from "vitest";
import { DATED_READ } from "../../../../protocol/ordering/request.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { encodeStoreResult } from "../../../../protocol/store/store-commands.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connected } from "../fixture.ts";
import { ordered } from "../received.ts";

const FOUND = { type: "found", value: Uint8Array.of(49), createRevision: 1, modRevision: 1, version: 1 } as const;

test.each([
  { dates: [7, 7, 7, 7], orderedReads: 0 },
  { dates: [7, 7, 9, 9], orderedReads: 1 },
])("a read with equal results and the dates $dates is ordered $orderedReads times", async ({ dates, orderedReads }) => {
  const { clock, cluster, kv } = await connected();
  await awaitResult(clock, kv.put("a", "1"));
  for (const [id, date] of dates.entries()) {
    const dated = behaviours.says("OK", encodeResults([encodeStoreResult(FOUND), Uint8Array.of(date)]));
    cluster.replica(id).behaviour = (honest, request) => (request.kind === "unordered" ? dated() : honest);
  }
  expect((await awaitResult(clock, kv.get("a")))?.value).toBe("1");
  expect(ordered(cluster)).toHaveLength(1 + orderedReads);
  const reads = cluster.replica(0).received.filter(({ request }) => request.kind === "unordered");
  expect(new Set(reads.map(({ request }) => request.ackedBelow))).toEqual(new Set([DATED_READ]));
});
