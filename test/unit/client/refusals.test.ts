/** The typed details of refusals, from the texts of the real guard. */
import { expect, test } from "vitest";
import { RefusedError } from "../../../client/base/refusals.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { awaitResult, errorOf } from "./fixture.ts";
import { connectedToService } from "./real-store.ts";

const POLICY = { "rule/acl/": "joint", "rule/log/": "append", "quota/alice": "10000" };

test("the SDK's RefusedError for a write that violates a rule or quota has the reason, key, rule and quota as fields", async () => {
  const { clock, kv } = await connectedToService(() => LEVEL_NEWEST, POLICY);
  const refusalOf = async (call: Promise<unknown>) => {
    const error = await errorOf(clock, call);
    expect(error).toBeInstanceOf(RefusedError);
    return (error as RefusedError).refusal;
  };
  const long = `acl/${"x".repeat(200)}`;
  expect(await refusalOf(kv.put(long, "v"))).toMatchObject({
    reason: "needs-proposal",
    key: long,
    rule: { kind: "joint", prefix: "acl/" },
  });
  await awaitResult(clock, kv.put("log/1", "v"));
  expect(await refusalOf(kv.put("log/1", "v"))).toMatchObject({ reason: "taken", owner: null });
  expect(await refusalOf(kv.delete("log/1"))).toMatchObject({ reason: "other", rule: { kind: "append" } });
  expect(await refusalOf(kv.put("k", "v".repeat(9_000)))).toMatchObject({
    reason: "quota",
    quota: { party: "alice", usedBytes: expect.any(Number), quotaBytes: 10_000, neededBytes: 11_056 },
  });
});
