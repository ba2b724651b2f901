/** What `kv status` and `kv snapshot save` take for a split. */
import { expect, it } from "vitest";
import type { StatusAnswer } from "../../../../admin/members/replica-status.ts";
import { showsSplit } from "../../../../admin/members/split.ts";
import { type CheckedOffer, offersSplit } from "../../../../apps/backup/plan.ts";
import { viewOfSize } from "../../archive/fixture.ts";

const checkpoints = { newest: null, computing: true, period: 100 };
const ALARMED = { alarms: [{ code: "STATE_SPLIT", detail: "", sinceMs: 0 }] };

/** One digit for each replica's revision; "-" does not answer. */
function shows(revisions: string, changes: Record<number, object> = {}): boolean {
  const answers = [...revisions].map((revision, replica) => {
    const status = { executed: 5, historyDigest: "h", revision, checkpoints, ...changes[replica] };
    return { replica, status: revision === "-" ? null : status } as StatusAnswer;
  });
  return showsSplit(answers, viewOfSize(revisions.length));
}

/** For each instance, one letter for each replica's root; "-" has none. */
function offers(...instances: string[]): boolean {
  const all = [0, 1, 2, 3].map((replica) => ({
    roots: instances.map((roots, instance) => ({ instance, root: roots[replica] })).filter(({ root }) => root !== "-"),
  }));
  return offersSplit(viewOfSize(4), all as unknown as CheckedOffer[]);
}

it.each(["1122", "1123", "1234", "123-", "1111222"])("the revisions %s show a split", (revisions) => {
  expect(shows(revisions)).toBe(true);
});

it.each(["1111", "1112", "112-", "12--", "1111122", "111123-"])(
  "the revisions %s may be due to f liars",
  (revisions) => {
    expect(shows(revisions)).toBe(false);
  },
);

it("a replica that lags, has another history or has an unconfirmed state shows no split", () => {
  for (const change of [{ executed: 4 }, { historyDigest: "x" }, { checkpoints: { ...checkpoints, computing: false } }])
    expect(shows("1122", { 3: change })).toBe(false);
});

it("the alarms of f+1 replicas show a split, and those of f do not", () => {
  expect([shows("1111", { 0: ALARMED }), shows("1111", { 0: ALARMED, 1: ALARMED })]).toEqual([false, true]);
});

it("offered roots show a split until a quorum agrees at a later instance", () => {
  expect([offers("aaaa", "aabb", "a--x"), offers("aabb", "aaax"), offers("aax-")]).toEqual([true, false, false]);
});
