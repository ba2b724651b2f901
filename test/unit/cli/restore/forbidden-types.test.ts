/** A rule that forbids some of a file's changes never gives a setting another meaning. */
import { expect, test } from "vitest";
import { applyPlan, makePlan } from "../../../../apps/restore/index.ts";
import { configSource } from "../../../../cli/restore/configuration.ts";
import { deployedObject } from "../../../../client/index.ts";
import { textOf, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientOf } from "../../service/rules/direct-client.ts";
import { rule, Shared } from "../../service/rules/fixture.ts";
import { testIo } from "../streams.ts";

const prefix = utf8("a/");

async function deployOver(keys: Record<string, string>, joint: string, file: string, more = {}) {
  const cluster = Shared.with({ ...keys, ...rule(joint, "joint") });
  const kv = Object.defineProperty(clientOf(cluster, "alice"), "view", { value: { cluster: new Uint8Array(32) } });
  const source = await configSource(testIo({ stdin: file }), "-", { format: "yaml", prefix });
  const plan = await makePlan(kv, source, { prefix, writer: "client", keepsNew: false, allowsSteps: false, ...more });
  if (plan.objections.length > 0) return plan.objections.map(({ type }) => type);
  await applyPlan(kv, plan, () => {});
  const entries = await Array.fromAsync(kv.range({ prefix }));
  return deployedObject(entries.map(({ key, value }) => ({ key: key.slice(2), value: textOf(value) ?? "" })));
}

const ONE_KEY = {
  "a/.kv-types": '[["db",{"section":true}],["web",{"section":true}]]',
  "a/db/tls": "false",
  "a/web/max": "1",
};

test("one key of types for all sections stays if a section cannot get its own", async () => {
  const wanted = { db: { tls: false }, web: { max: 2 } };
  expect(await deployOver(ONE_KEY, "a/db/", JSON.stringify(wanted))).toEqual(wanted);
});

test("a deploy is refused if its settings need a change of types that is forbidden", async () => {
  const file = 'db: {tls: false, pin: "12"}\nweb: {max: 1}\n';
  expect(await deployOver(ONE_KEY, "a/db/.kv-types", file)).toEqual(["forbidden", "types-forbidden"]);
});

test("a setting that is skipped keeps its type", async () => {
  const keys = { "a/.kv-types": '[["ver",{"string":true}]]', "a/ver": "1.10", "a/n": "1" };
  expect(await deployOver(keys, "a/ver", "n: 2\n", { skipForbidden: true })).toEqual({ ver: "1.10", n: 2 });
});
