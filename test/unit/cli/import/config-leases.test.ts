// Tier: slow-unit
/** Exports and deploys of a configuration leave alone the keys of locks, and leased keys that the file lacks. */
import { describe, expect, onTestFinished, test } from "vitest";
import { applyPlan, makePlan } from "../../../../apps/restore/index.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { bytes } from "../../../../client/base/codecs.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { opened } from "../../client/fixture.ts";
import { newCluster } from "../commands/fake-cluster.ts";

/** Under `app/`: a setting, a key with a lease, and the name for a lock's key. */
async function deployed() {
  const cluster = newCluster(LEVEL_NEWEST);
  const sdk = await opened(cluster.network.transport, systemClock());
  onTestFinished(() => sdk.close());
  const lease = await sdk.lease(3_600);
  await sdk.put("app/color", "red");
  await sdk.put("app/node", "up", { lease });
  const state = async (): Promise<string> => (await cluster.kv("range --prefix app/ -o json")).out;
  const others = async (): Promise<string[]> =>
    (await state()).split("\n").filter((line) => !/color|kv-types/.test(line));
  return { ...cluster, sdk, lease, state, others, lockName: `job/${lease.id}-1` };
}

test("an export leaves out a lock's key, also one without its lease, and with --leased-keys permanent", async () => {
  const { kv, sdk, lease, lockName } = await deployed();
  await sdk.put(`app/${lockName}`, "", { lease });
  await sdk.put(`app/lost/${lease.id}`, "");
  await sdk.put("app/jobs/42", "ordinary");
  const exported = async (flags: string) => JSON.parse((await kv(`export --format json --prefix app/${flags}`)).out);
  const settings = { color: "red", "jobs/42": "ordinary" };
  expect(await exported("")).toEqual(settings);
  expect(await exported(" --leased-keys permanent")).toEqual({ ...settings, node: "up" });
});

describe.for(["import", "restore --yes"])("kv %s --format", (verb) => {
  const line = `${verb} - --format json --prefix app/`;

  test("leaves a key with a lease alone if the file lacks it", async () => {
    const { kv, sdk, others } = await deployed();
    const before = await others();
    for (const file of [{ color: "blue" }, { color: "green" }]) {
      expect(await kv(line, JSON.stringify(file))).toMatchObject({ code: 0 });
      expect([(await sdk.get("app/color"))?.value, await others()]).toEqual([file.color, before]);
    }
  });

  test.for(["up", "down"])("makes a key with a lease permanent if the file sets it to %s", async (node) => {
    const { kv, sdk } = await deployed();
    const warned = { code: 0, err: expect.stringContaining("1 key (app/node) with a lease or TTL permanent") };
    expect(await kv(line, JSON.stringify({ color: "blue", node }))).toMatchObject(warned);
    expect(await sdk.get("app/node", { timeLeft: true })).toMatchObject({ value: node, timeLeftMs: null });
  });

  test.for(["held", "without its lease", "released"])("leaves a lock's key alone that is %s", async (how) => {
    const { kv, sdk, lease, lockName, others } = await deployed();
    if (how !== "released") await sdk.put(`app/${lockName}`, "holder", how === "held" ? { lease } : {});
    const before = await others();
    for (const file of [{ color: "blue", [lockName]: "other" }, { color: "green" }]) {
      expect(await kv(line, JSON.stringify(file))).toMatchObject({ code: 0 });
      expect([(await sdk.get("app/color"))?.value, await others()]).toEqual([file.color, before]);
    }
  });
});

test.for(["--keep-ttl", "--ttl 60"])("kv import --format %s writes a key with a lease, but no lock's", async (flag) => {
  const { kv, sdk, lease, lockName } = await deployed();
  await sdk.put(`app/${lockName}`, "holder", { lease });
  const file = JSON.stringify({ node: "down", [lockName]: "other" });
  const { out } = await kv(`import - --format json --prefix app/ ${flag} -o json`, file);
  expect(JSON.parse(out)).toMatchObject({ imported: 1, leftOut: 1 });
  expect(await sdk.get("app/node", { timeLeft: true })).toMatchObject({
    value: "down",
    timeLeftMs: expect.any(Number),
  });
  expect((await sdk.get(`app/${lockName}`))?.value).toBe("holder");
});

test.for(["app/color", "app/new"])("a plan does not overwrite %s if that gets a lease meanwhile", async (name) => {
  const { sdk, lease } = await deployed();
  const kv = sdk.withCodec(bytes);
  const source = { values: new Map([[name, utf8("blue")]]), lack: null, doubt: null };
  const plan = await makePlan(kv, source, {
    prefix: utf8("app/"),
    writer: "client",
    keepsNew: true,
    allowsSteps: true,
  });
  await sdk.put(name, "red", { lease });
  await expect(applyPlan(kv, plan, () => {})).rejects.toMatchObject({ code: "CONFLICT" });
  expect(await sdk.get(name, { timeLeft: true })).toMatchObject({ value: "red", timeLeftMs: expect.any(Number) });
});
