// Tier: slow-unit
/** A deploy is one transaction, guarded on its whole prefix. */
import { expect, onTestFinished, test } from "vitest";
import { applyPlan, makePlan } from "../../../../apps/restore/index.ts";
import { bytes, connect, type Kv } from "../../../../client/index.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { newCluster } from "../commands/fake-cluster.ts";

const prefix = utf8("app/");
const X = utf8("x");
const fileOf = (count: number): string => Array.from({ length: count }, (_, at) => `k${at}=v\n`).join("");

/** Plans to change app/b and to create app/n. app/m has a lease. */
async function planned(intent = {}, names = "bdfntv") {
  const { kv: run, cluster, network } = newCluster();
  await run("restore - --format env --prefix app/ --yes", "b=1\nd=1\nf=1\nt=1\nv=1\n");
  const kv = await connect({ cluster, transport: network.transport, codec: bytes });
  onTestFinished(() => kv.close());
  await kv.put("app/m", X, { ttl: 600 });
  const values = new Map([...names].map((name) => [`app/${name}`, utf8(name === "b" ? "2" : "1")]));
  const source = { values, lack: null, doubt: null, configuration: { types: null, openKey: null } };
  const plan = await makePlan(kv, source, { prefix, writer: "client", keepsNew: false, allowsSteps: false, ...intent });
  const valueOfB = async () => (await run("get app/b")).out;
  const holds = async () =>
    (
      await kv
        .txn()
        .if(...(plan.guard?.conditions ?? []))
        .commit()
    ).succeeded;
  return { kv, valueOfB, holds, finish: () => applyPlan(kv, plan, () => {}) };
}

type Meanwhile = [string, (kv: Kv<Uint8Array>) => Promise<unknown>];

test.for<Meanwhile>([
  ["another setting is changed", (kv) => kv.put("app/v", X)],
  ["one is deleted", (kv) => kv.delete("app/d")],
  ["one is added before all", (kv) => kv.put("app/", X)],
  ["one is added after all", (kv) => kv.put("app/z", X)],
  ["one is added beside a leased key", (kv) => kv.put("app/l", X)],
  ["one is swapped for another", (kv) => kv.delete("app/d").then(() => kv.put("app/e", X))],
  ["a setting gets a lease", (kv) => kv.put("app/d", X, { ttl: 600 })],
  ["a leased key becomes permanent", (kv) => kv.put("app/m", X)],
  ["a file with types is deployed above the prefix", (kv) => kv.put(".kv-types", utf8("[]"))],
  ["a new setting appears with a lease", (kv) => kv.put("app/n", X, { ttl: 600 })],
])("nothing is changed if %s", async ([, meanwhile]) => {
  const { kv, finish, valueOfB } = await planned();
  await meanwhile(kv);
  await expect(finish()).rejects.toMatchObject({ code: "CONFLICT" });
  expect(await valueOfB()).toBe("1\n");
});

test.for<Meanwhile>([
  ["a leased key is changed", (kv) => kv.put("app/m", X, { ttl: 600 })],
  ["it disappears", (kv) => kv.delete("app/m")],
  ["another appears", (kv) => kv.put("app/c", X, { ttl: 600 })],
  ["a key outside the prefix is written", (kv) => kv.put("app0", X)],
])("the deploy succeeds if %s", async ([, meanwhile]) => {
  const { kv, finish, valueOfB } = await planned();
  await meanwhile(kv);
  await finish();
  expect(await valueOfB()).toBe("2\n");
});

test("the guard of a proposal survives the end of a leased key, but no write", async () => {
  const { kv, holds } = await planned({ writer: "parties" });
  await kv.delete("app/m");
  expect(await holds()).toBe(true);
  await kv.put("app/l", X);
  expect(await holds()).toBe(false);
});

test("a deploy that deletes nothing guards only the keys of its file", async () => {
  const { kv, holds } = await planned({ keepsNew: true }, "bdnu");
  await kv.put("app/m", X, { ttl: 600 });
  for (const other of ["a", "f", "v"]) await kv.put(`app/${other}`, X);
  expect(await holds()).toBe(true);
  await kv.put("app/u", X);
  expect(await holds()).toBe(false);
  await kv.delete("app/u");
  await kv.put("app/d", X);
  expect(await holds()).toBe(false);
});

test("thousands of changes have one revision, also next to a leased key", async () => {
  const { kv } = newCluster();
  await kv("put app/alive x --ttl 600");
  expect(await kv("restore - --format env --prefix app/ --yes", fileOf(2_500))).toMatchObject({ code: 0, err: "" });
  const lines = (await kv("range --prefix app/k -o json")).out;
  expect(new Set(lines.match(/"modRevision":"\d+"/g)).size).toBe(1);
  expect((await kv("count --prefix app/k")).out).toBe("2500\n");
});

test("a deploy above the limits is refused, also in a preview, unless steps are allowed", async () => {
  const { kv } = newCluster();
  const file = [..."abc"].map((name) => `${name}=${"x".repeat(800_000)}\n`).join("");
  const line = "restore - --format env --prefix app/";
  for (const flag of ["--yes", "--dry-run"])
    expect(await kv(`${line} ${flag}`, file)).toMatchObject({ code: 2, err: expect.stringContaining("--allow-steps") });
  expect((await kv("count")).out).toBe("0\n");
  expect(await kv(`${line} --yes --allow-steps`, file)).toMatchObject({ code: 0 });
  expect((await kv("count")).out).toBe("3\n");
});

test("a preview can report drift, and shows values in a log only on request", async () => {
  const { kv } = newCluster();
  const line = "restore - --format env --prefix app/";
  expect(JSON.stringify(await kv(`${line} --yes`, "pin=first\n"))).not.toContain("first");
  expect(await kv(`${line} --dry-run --exit-code`, "pin=first\n")).toMatchObject({ code: 0, err: "" });
  const err = expect.stringMatching(/pin.*first.*second/s);
  expect(await kv(`${line} --dry-run --exit-code`, "pin=second\n")).toMatchObject({ code: 1, err: "" });
  expect(await kv(`${line} --dry-run --values`, "pin=second\n")).toMatchObject({ code: 0, err });
});

test("a rollback is one transaction, which also guards the keys that it leaves unchanged", async () => {
  const { kv: run, cluster, network } = newCluster();
  await run("restore - --format env --prefix app/ --yes", fileOf(300));
  await run("restore - --format env --prefix app/ --yes", fileOf(300).replaceAll("=v", "=w").replace("=w", "=v"));
  await using kv = await connect({ cluster, transport: network.transport, codec: bytes });
  const values = new Map(Array.from({ length: 300 }, (_, at) => [`app/k${at}`, utf8("v")]));
  const intent = { prefix, writer: "client", keepsNew: false, allowsSteps: true } as const;
  const plan = await makePlan(kv, { values, lack: null, doubt: null }, intent);
  await kv.put("app/k0", X);
  await expect(applyPlan(kv, plan, () => {})).rejects.toThrow("app/k0 has changed since the preview");
  expect(await run("restore --prefix app/ --revision 1 --yes")).toMatchObject({ code: 0, err: "" });
  expect((await kv.page({ limit: 1 })).revision).toBe(4n);
});

test("a plan that overwrites is not stopped by a write of its settings", async () => {
  const { kv, finish, valueOfB } = await planned({ keepsNew: true, overwrites: true });
  await kv.put("app/b", X);
  await finish();
  expect(await valueOfB()).toBe("2\n");
});
