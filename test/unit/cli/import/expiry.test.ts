// Tier: slow-unit
/** An import makes only those keys expire that expire in its input. */
import { describe, expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { newCluster } from "../commands/fake-cluster.ts";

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
const dump = '{"type":"key","key":"config","value":"1"}\n{"type":"key","key":"session","value":"1","lease":"07"}';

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
])("the import of the output of %s", ([, input]) => {
  test.for([
    ["--leased-ttl 1h", [null, 1]],
    ["--leased-ttl 1h --ttl 2h", [2, 1]],
    ["--leased-keys skip", [null, undefined]],
    ["--leased-keys permanent", [null, null]],
  ] as const)("with %s leaves these hours: %j", async ([flags, hours]) => {
    const err = expect.not.stringContaining("warning");
    expect(await imported(await input(), flags)).toEqual({ code: 0, err, hours });
  });

  test("without options advises --leased-ttl", async () => {
    const hours = [null, undefined];
    expect(await imported(await input(), "")).toEqual({ code: 0, err: expect.stringContaining("--leased-ttl"), hours });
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
