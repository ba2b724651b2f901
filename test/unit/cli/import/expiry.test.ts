// Tier: slow-unit
/** An import or restore makes only those keys expire that expire in its input, and loses none without consent. */
import { writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { newCluster } from "../commands/fake-cluster.ts";

const CHOICES = /1 key \(.*session\) with a TTL or lease.*--leased-ttl TIME.*--leased-keys skip/;

const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function outputOf(...lines: string[]): Promise<string> {
  const { kv } = newCluster(LEVEL_NEWEST);
  await kv("put config 1");
  await kv("put session 1 --ttl 60");
  let out = "";
  for (const line of lines) out += (await kv(line)).out;
  return out;
}

/** The hours that `config` and `session` have left: null if permanent, and undefined if absent. */
async function imported(input: string, flags: string) {
  const { kv } = newCluster(LEVEL_NEWEST);
  const { code, err } = await kv(`import - ${flags}`.trim(), input);
  const hoursOf = async (key: string): Promise<number | null | undefined> => {
    const { timeLeftMs } = JSON.parse((await kv(`get ${key} --time-left -o json`)).out || "{}") ?? {};
    return timeLeftMs && Math.round(timeLeftMs / 3_600_000);
  };
  return { code, err, hours: [await hoursOf("config"), await hoursOf("session")] };
}

const timeLeft = (): Promise<string> => outputOf("get config --time-left -o json", "get session --time-left -o json");
const kvs = [
  { key: base64("config"), value: base64("1") },
  { key: base64("session"), lease: 7587 },
];
const consul = [
  { key: "config", flags: 0 },
  { key: "session", flags: Number(0x2ddc_cbc0_58a5_0c18n) },
];
const dump = '{"type":"key","key":"config","value":"1"}\n{"type":"key","key":"session","value":"1","lease":"07"}\n';

describe.for<[string, () => Promise<string>]>([
  ["kv export", () => outputOf("export")],
  ["kv history", () => outputOf("history config -o json", "history session -o json")],
  ["kv get --time-left", timeLeft],
  ["kv get", () => outputOf("get config -o json", "get session -o json")],
  ["kv range", () => outputOf("range -o json")],
  ["kv range --stamps", () => outputOf("range --stamps -o json")],
  ["kv list", () => outputOf("list -o json")],
  ["kv snapshot dump", async () => dump],
  ["etcdctl", async () => JSON.stringify({ header: { revision: 5 }, kvs, count: 2 })],
  ["consul kv export", async () => JSON.stringify(consul)],
])("the import of the output of %s", ([name, input]) => {
  test.for([
    ["--leased-ttl 1h", [null, 1]],
    ["--leased-ttl 1h --ttl 2h", [2, 1]],
    ["--ttl 2h", [2, 2]],
    ["--leased-keys skip", [null, undefined]],
    ["--leased-keys permanent", [null, null]],
  ] as const)("with %s leaves these hours: %j", async ([flags, hours]) => {
    const err = expect.not.stringContaining("warning");
    expect(await imported(await input(), flags)).toEqual({ code: 0, err, hours });
  });

  test("without options is refused, unless only a lock has a lease", async () => {
    expect(await imported(await input(), "")).toEqual(
      name === "consul kv export"
        ? { code: 0, err: expect.stringContaining("skipped 1 key (session)"), hours: [null, undefined] }
        : { code: 2, err: expect.stringMatching(CHOICES), hours: [undefined, undefined] },
    );
  });
});

test.for([
  "--leased-keys skip --leased-ttl 1h",
  "--leased-keys permanent --leased-ttl 1h",
  "--leased-ttl 0",
  "--leased-keys ttl --ttl 1h",
])("kv import %s is a usage error", async (flags) => {
  expect(await imported(dump, flags)).toMatchObject({ code: 2, hours: [undefined, undefined] });
});

test("kv import counts the leased keys of a whole file, and writes nothing", async () => {
  const { kv, folder, listed } = newCluster();
  const lines = ["", "07", "", "07"].map((lease, at) =>
    JSON.stringify({ key: `k${at}`, value: "v".repeat(70_000), lease }),
  );
  writeFileSync(folder.in("input"), lines.join("\n"));
  const err = expect.stringMatching(/has 2 keys \(k1, k3\) with a TTL.*nothing was imported/);
  expect(await kv(`import ${folder.in("input")}`)).toMatchObject({ code: 2, err });
  expect(await listed()).toBe("");
});

describe.for([
  ["the SDK", '{"key":"p/a","value":"1"}\n{"key":"p/lock/00000000000000ab-1","value":"","lease":"00000000000000ab"}'],
  [
    "etcd",
    `{"kvs":[{"key":"${base64("p/a")}","value":"${base64("1")}"},{"key":"${base64("p/lock/694d7f3c0a1b2c05")}","lease":${0x694d7f3c0a1b2c05n}}]}`,
  ],
] as const)("a key of a lock of %s", ([, input]) => {
  test.for(["import -", "import - --leased-ttl 1h", "restore - --prefix p/ --yes"])(
    "is left out by kv %s",
    async (line) => {
      const { kv, listed } = newCluster();
      expect((await kv(line, input)).code).toBe(0);
      expect(await listed()).toBe("p/a\t1\n");
    },
  );
});

describe.for(["--revision 2", "-"])("kv restore %s, with a key that had a TTL", (source) => {
  async function restored(damage: string, flags: string) {
    const { kv } = newCluster();
    await kv("put p/config 1");
    await kv("put p/session 1 --ttl 2h");
    const { out } = await kv("export");
    for (const line of ["put p/config 2", damage]) await kv(line);
    const { code, err } = await kv(`restore ${source} --prefix p/ --yes ${flags}`.trim(), out);
    const { value, timeLeftMs } = JSON.parse((await kv("get p/session --time-left -o json")).out) ?? {};
    const hours = timeLeftMs && Math.round(timeLeftMs / 3_600_000);
    return { code, err, state: [(await kv("get p/config")).out.trim(), value, hours] };
  }

  test.for([
    ["delete p/session", "", 2, ["2", undefined, undefined]],
    ["put p/session 2 --keep-ttl", "", 2, ["2", "2", 2]],
    ["put p/session 1", "", 2, ["2", "1", null]],
    ["put p/other 2", "", 0, ["1", "1", 2]],
    ["put p/session 1", "--leased-ttl 1h", 0, ["1", "1", 1]],
    ["delete p/session", "--leased-ttl 1h", 0, ["1", "1", 1]],
    ["put p/session 2", "--leased-ttl 1h", 0, ["1", "1", 1]],
    ["delete p/session", "--leased-keys permanent", 0, ["1", "1", null]],
    ["delete p/session", "--leased-keys skip", 0, ["1", undefined, undefined]],
  ] as const)("after %s, and with the options %j, exits with %i", async ([damage, flags, code, state]) => {
    expect(await restored(damage, flags)).toEqual({
      code,
      err: code === 0 ? "" : expect.stringMatching(CHOICES),
      state,
    });
  });
});

test.for([
  ["import -", 2],
  ["import - --leased-ttl 1h", 2],
  ["import - --leased-keys skip", 2],
  ["restore - --prefix p/ --yes", 2],
  ["import - --ttl 1h", 0],
  ["import - --leased-keys permanent", 0],
  ["restore - --prefix p/ --yes --leased-keys permanent", 0],
] as const)("with JSON from a mirror, which shows no leases, kv %s exits with %i", async ([line, code]) => {
  const { kv, listed } = newCluster();
  const err = code === 0 ? "" : expect.stringContaining("read from a mirror");
  expect(await kv(line, '{"key":"p/a","value":"1","leaseUnknown":true}\n')).toMatchObject({ code, err });
  expect(await listed()).toBe(code === 0 ? "p/a\t1\n" : "");
});

test("an ordinary key that is named after a small lease id is not taken for a lock's", async () => {
  const { kv, listed } = newCluster();
  const input = '{"key":"users/42","value":"v","lease":"000000000000002a"}\n';
  expect((await kv("import -", input)).code).toBe(2);
  expect((await kv("import - --leased-keys permanent", input)).code).toBe(0);
  expect(await listed()).toBe("users/42\tv\n");
});

test("kv restore refuses a file that has a key with and without a lease", async () => {
  const input = '{"key":"p/k","value":"v","lease":"07"}\n{"key":"p/k","value":"v"}\n';
  const err = expect.stringContaining("mixes several states");
  expect(await newCluster().kv("restore - --prefix p/ --yes --leased-ttl 1h", input)).toMatchObject({ code: 2, err });
});
