import { expect, test } from "vitest";
import { makeChanges, planOf, stepsOf } from "../../../cli/restore/changes.ts";
import { bytes } from "../../../client/base/codecs.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { awaitResult, errorOf } from "../client/fixture.ts";
import { connectedToService } from "../client/real-store.ts";

test("kv restore splits its changes into transactions limited by count and size, with deletions first", () => {
  const change = (value: Uint8Array | null) => ({ type: "change", key: utf8("k"), value, revision: 1n }) as const;
  const large = change(new Uint8Array(1024 * 1024));
  const steps = stepsOf([large, large, ...Array.from({ length: 130 }, () => change(null))]);
  expect(steps.map((step) => step.length)).toEqual([128, 2, 1, 1]);
});

test("kv restore does not overwrite a key that has changed since the preview", async () => {
  const { clock, kv } = await connectedToService();
  const raw = kv.withCodec(bytes);
  await awaitResult(clock, kv.put("p/a", "now"));
  const plan = await awaitResult(clock, planOf(raw, utf8("p/"), new Map([["p/a", utf8("then")]]), false));
  await awaitResult(clock, kv.put("p/a", "later"));
  expect(await errorOf(clock, makeChanges(raw, plan.changes))).toMatchObject({ code: "CONFLICT" });
  expect(await awaitResult(clock, kv.get("p/a"))).toMatchObject({ value: "later" });
});
