// Tier: slow-unit
/** Exports and deploys of a configuration leave keys with a lease, and keys of locks, alone. */
import { Readable } from "node:stream";
import { describe, expect, onTestFinished, test } from "vitest";
import type { BytesKv } from "../../../../cli/cluster/session.ts";
import { LeaseGuard } from "../../../../cli/import/config-leases.ts";
import type { ImportTarget } from "../../../../cli/import/records.ts";
import { makeChanges, planOf } from "../../../../cli/restore/changes.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { bytes } from "../../../../client/base/codecs.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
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

  test("leaves a key with a lease alone if the file has its value, or lacks it", async () => {
    const { kv, sdk, others } = await deployed();
    const before = await others();
    for (const file of [{ color: "blue", node: "up" }, { color: "green" }]) {
      expect(await kv(line, JSON.stringify(file))).toMatchObject({ code: 0 });
      expect([(await sdk.get("app/color"))?.value, await others()]).toEqual([file.color, before]);
    }
  });

  test("changes nothing if the file has another value for a key with a lease", async () => {
    const { kv, state } = await deployed();
    const before = await state();
    const refused = { code: 2, err: expect.stringMatching(/1 key \(app\/node\) with a lease.*remove such settings/) };
    expect(await kv(line, '{"color":"blue","node":"down"}')).toMatchObject(refused);
    expect(await state()).toBe(before);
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

test("an import that may not read its keys is refused, and names the missing right", async () => {
  const { view } = (await deployed()).sdk;
  const kv = { view, get: () => Promise.reject(new QuorateError("NOT_PERMITTED", "refused")) } as unknown as BytesKv;
  const groups = Readable.from([{ records: [{ key: utf8("app/node"), value: utf8("down") }], share: 1 }]);
  await expect(new LeaseGuard(kv, { writesLeased: false }).check(groups)).rejects.toThrow("needs the right to read");
});

describe("a key that gets its lease just before the write", () => {
  const KEPT = { value: "red", timeLeftMs: expect.any(Number) };

  async function racing() {
    const { sdk, lease } = await deployed();
    const kv = sdk.withCodec(bytes) as BytesKv;
    return { sdk, kv, attach: (key: string) => sdk.put(key, "red", { lease }) };
  }

  test.for(["app/color", "app/new"])("stops an import (%s)", async (name) => {
    const { sdk, kv, attach } = await racing();
    const put: ImportTarget["put"] = (...given) => attach(name).then(() => kv.put(...given));
    const target = new LeaseGuard(kv, { writesLeased: false }).guarded({ put, outcome: (id) => kv.outcome(id) });
    await expect(target.put(utf8(name), utf8("blue"))).rejects.toThrow(`${name} got a lease`);
    expect(await sdk.get(name, { timeLeft: true })).toMatchObject(KEPT);
  });

  test("is not confused with one that only changes", async () => {
    const { sdk, kv } = await racing();
    const others = ["green"];
    const put: ImportTarget["put"] = async (...given) => {
      for (const value of others.splice(0)) await sdk.put("app/color", value);
      return await kv.put(...given);
    };
    const target = new LeaseGuard(kv, { writesLeased: false }).guarded({ put, outcome: (id) => kv.outcome(id) });
    await target.put(utf8("app/color"), utf8("blue"));
    expect((await sdk.get("app/color"))?.value).toBe("blue");
  });

  test("fails an import whose put was executed, but lost its answer", async () => {
    const { kv, attach } = await racing();
    const lost = new QuorateError("TIMEOUT", "the answer is lost");
    const put: ImportTarget["put"] = () => attach("app/color").then(() => Promise.reject(lost));
    const guard = new LeaseGuard(kv, { writesLeased: false });
    const target = guard.guarded({ put, outcome: (id) => kv.outcome(id) });
    await expect(target.put(utf8("app/color"), utf8("blue"))).rejects.toBe(lost);
    await expect(guard.confirm()).rejects.toMatchObject({ code: "CONFLICT" });
  });

  test.for([
    ["change", new Map([["app/color", utf8("blue")]])],
    ["delete", new Map()],
  ] as const)("stops a restore that would %s it", async ([, values]) => {
    const { sdk, kv, attach } = await racing();
    const { changes } = await planOf(kv, utf8("app/"), values, { keepsNew: false, isConfiguration: true });
    await attach("app/color");
    await expect(makeChanges(kv, [changes], () => {})).rejects.toMatchObject({ code: "CONFLICT" });
    expect(await sdk.get("app/color", { timeLeft: true })).toMatchObject(KEPT);
  });
});
