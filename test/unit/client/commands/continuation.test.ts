/** A continuation may come from a web request, so it must not widen a range. */
import { expect, test } from "vitest";
import { op } from "../../../../client/kv/operations.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

test.for([
  ["a", false, ["b/1", "b/2"]],
  ["b/1", false, ["b/2"]],
  ["d", false, []],
  ["d", true, ["b/2", "b/1"]],
  ["b/2", true, ["b/1"]],
  ["a", true, []],
] as const)("a page of b/ that continues after %s (reverse: %s) has the keys %j", async ([last, reverse, keys]) => {
  const { clock, kv: root } = await connectedToService();
  const kv = root.namespace("n/");
  await awaitResult(clock, Promise.all(["a/1", "b/1", "b/2", "c/1"].map((key) => kv.put(key, ""))));
  const options = { prefix: "b/", reverse, continuation: hex(utf8(last)) };
  const page = { entries: keys.map((key) => ({ key })) };
  expect(await awaitResult(clock, kv.page(options))).toMatchObject(page);
  expect(await awaitResult(clock, kv.txn().do(op.page(options)).commit())).toMatchObject({ results: [page] });
});
