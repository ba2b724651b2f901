// Tier: system
/** `--ttl`, `--keep-ttl` and `--time-left` on the command line. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { kv as run } from "../../unit/cli/streams.ts";

test("kv put, cas, txn and import set or keep a TTL, and kv get shows it", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = (line: string, stdin = "") =>
    run([...line.split(" "), "--cluster", cluster.clusterPath, "--timeout", "60s"], { stdin });
  const out = async (line: string, stdin?: string) => {
    const ran = await kv(line, stdin);
    expect(ran.code, ran.err).toBe(0);
    return ran.out;
  };
  const entry = async (key: string) => JSON.parse(await out(`get ${key} --time-left -o json`));
  const daysLeft = async (key: string) => {
    const { timeLeftMs } = await entry(key);
    return timeLeftMs && Math.round(timeLeftMs / 86_400_000);
  };
  const file = join(cluster.folder, "records.jsonl");
  writeFileSync(file, '{"key":"k","value":"v"}\n');
  const writes: ((flags: string) => Promise<string>)[] = [
    (flags) => out(`put k v${flags}`),
    async (flags) => out(`cas k v --expect ${(await entry("k")).modRevision}${flags}`),
    (flags) => out("txn", `put k v${flags}\n`),
    (flags) => out(`import ${file}${flags}`),
  ];
  for (const write of writes) {
    const left = [];
    for (const flags of [" --ttl 2d", " --keep-ttl", " --keep-ttl --ttl 5d", ""]) {
      await write(flags);
      left.push(await daysLeft("k"));
    }
    expect(left).toEqual([2, 2, 2, null]);
  }

  await out("txn", '{"do":[{"type":"put","key":"new","value":"v","ttl":86400,"keepTtl":true}]}');
  expect(await out("get new --time-left")).toMatch(/^8\d{4}\nv\n$/);
  expect(await out("get new --time-left -o table")).toMatch(/SECONDS LEFT[^\n]*\n.* 8\d{4} /);
  expect(await out("get k --time-left")).toBe("-\nv\n");
  expect(await out("get new")).toBe("v\n");
  expect(await out("get new -o json")).not.toContain("timeLeft");

  const lease = "--lease 0000000000000001";
  const refused: [line: string, stdin: string, message: RegExp][] = [
    [`cas k v --expect 1 --ttl 60 ${lease}`, "", /cannot be used with/],
    ["txn", `put k v --ttl 60 ${lease}`, /line 1: specify either ttl or lease/],
    ["txn", "put k v --ttl 4", /line 1: "ttl" is invalid. It must be from 5s/],
    ["put k v --keep-ttl --propose", "", /proposal cannot write a key with --keep-ttl/],
    [`import ${file} --ttl 60 --leased-keys permanent`, "", /cannot be used together/],
    ["import --from-etcd 127.0.0.1:1 --keep-ttl", "", /cannot be used with/],
    ["get k --time-left -o raw", "", /omit --time-left/],
  ];
  for (const [line, stdin, message] of refused)
    expect(await kv(line, stdin), line).toMatchObject({ code: 2, err: expect.stringMatching(message) });
});
