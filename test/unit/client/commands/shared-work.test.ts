/** Calls share work, such as the grant of a lease, but not their signals or timeouts. */
import { expect, test } from "vitest";
import type { CallOptions } from "../../../../client/base/kv-types.ts";
import { Commands } from "../../../../client/commands/commands.ts";
import { SharedWork } from "../../../../client/commands/shared-work.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";

async function stalled() {
  const fixture = await connected();
  const { clock, cluster, kv } = fixture;
  cluster.paused = true;
  const commands = new Commands(kv.service, { clock, orderedReads: false, consistency: "linearizable" });
  const shared = new SharedWork<string, number>(commands);
  let starts = 0;
  const work = async (): Promise<number> => {
    const start = ++starts;
    await kv.get("k", { ordered: true });
    return start;
  };
  return { ...fixture, join: (options: CallOptions) => shared.join("key", options, work) };
}

test("shared work outlasts the signal and the timeout of the calls that waited for it first", async () => {
  const { clock, cluster, join } = await stalled();
  const stop = new AbortController();
  const failed = [join({ signal: stop.signal }), join({ timeoutMs: 100 })].map((each) => each.catch((error) => error));
  const last = join({});
  stop.abort();
  expect(await awaitResult(clock, Promise.all(failed), 200)).toMatchObject([
    { code: "ABORTED", detail: { outcome: "not-sent" } },
    { code: "TIMEOUT", detail: { outcome: "not-sent" } },
  ]);
  cluster.paused = false;
  expect(await awaitResult(clock, last, 4_000)).toBe(1);
});

test("shared work that times out starts again for a call with a longer timeout", async () => {
  const { clock, cluster, join } = await stalled();
  const [usual, patient] = [join({}), join({ timeoutMs: 60_000 })];
  expect(await errorOf(clock, usual, 6_000)).toMatchObject({ code: "TIMEOUT" });
  cluster.paused = false;
  expect(await awaitResult(clock, patient, 4_000)).toBe(2);
});
