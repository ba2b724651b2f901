// Tier: external
/** `kv mirror` as a real process with a real cluster (docs/operating/mirrors.md). */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { servePublic } from "../../../apps/mirror/public-server.ts";
import { bytes, connectMirror, type Kv, type Mirror } from "../../../client/index.ts";
import { bytesOf, hex } from "../../../protocol/base/bytes.ts";
import { installedNginx, startNginx } from "../../bench/harness/nginx.ts";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { compiled, Program, run } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";
import { SignedStore, site } from "../../unit/apps/mirror/signed-store.ts";

const WAIT_MS = 180_000;
const WAITING = { timeoutMs: WAIT_MS, maxAgeMs: 3_600_000, codec: bytes };
const KV = compiled("cli/main");

async function listed(entries: AsyncIterable<{ value: Uint8Array }>): Promise<string[]> {
  const all: string[] = [];
  for await (const entry of entries)
    all.push(JSON.stringify({ ...entry, value: hex(entry.value.subarray(0, 9)) }, plain));
  return all;
}

const plain = (_: string, value: unknown): unknown =>
  typeof value === "bigint" ? `${value}` : value instanceof Uint8Array ? hex(value) : value;

/** Expects the mirror to reach the cluster's current state, with all revisions and stamps. */
async function expectSame(kv: Kv<Uint8Array>, reader: Mirror<Uint8Array>, count: number): Promise<void> {
  const { revision } = await kv.now();
  const mirrored = await listed(reader.range({ prefix: "pub/", minRevision: revision }));
  const stored = await listed(kv.range({ prefix: "pub/", stamps: true }));
  expect(mirrored.map((line) => JSON.parse(line))).toEqual(stored.map((line) => JSON.parse(line)));
  expect(mirrored).toHaveLength(count);
}

test("kv mirror stays in sync through writes, compaction, an outage and a membership change", {
  timeout: 900_000,
}, async () => {
  const cluster = await TestCluster.start({
    replicas: 5,
    clients: "listed",
    settings: { mirrored: ["pub/"] },
  });
  const kvSucceeds = async (...args: string[]) => {
    const done = await cluster.kv([...args, "--timeout", "60s"], { timeoutMs: WAIT_MS });
    expect(done, done.stderr).toMatchObject({ code: 0 });
    return done.stdout;
  };
  const [key, publicKey] = [join(cluster.folder, "mirror.key"), join(cluster.folder, "mirror.pub")];
  writeFileSync(publicKey, await kvSucceeds("client-key", key, "-o", "json"));
  await kvSucceeds("client", "grant", "--key-file", publicKey, "--read", "pub/a");
  const start = (prefix: string): Program => {
    const how = ["--prefix", prefix, "--identity", key, "--listen", "127.0.0.1:0", "--every", "1s", "-o", "json"];
    const program = new Program(KV, ["--cluster", cluster.clusterPath, "mirror", ...how]);
    onTestFinished(async () => void (await program.kill("SIGKILL")));
    return program;
  };
  const expectRefused = async (program: Program, code: string) =>
    expect([(await program.exited).code, program.stderr]).toEqual([4, expect.stringContaining(`[${code}]`)]);
  await expectRefused(start("pub/"), "NOT_PERMITTED");
  await expectRefused(start("pub/a"), "NOT_MIRRORED");
  await kvSucceeds("client", "grant", "--key-file", publicKey, "--read", "pub/");

  const mirror = start("pub/");
  const { url } = JSON.parse(await mirror.line(() => true, WAIT_MS)) as { url: string };
  const health = async () => (await fetch(`${url}health`)).json();
  const reader = await connectMirror({ cluster: cluster.file, urls: [url], ...WAITING });
  const kv = await cluster.connectBytes({ timeoutMs: WAIT_MS });
  await expectSame(kv, reader, 0);

  const one = Uint8Array.of(1);
  await Promise.all(Array.from({ length: 1_100 }, (_, at) => kv.put(`pub/many/${at}`, one)));
  await kv.put(bytesOf(`pub/\x00\xff+ %${"\xfe".repeat(4_087)}`), new Uint8Array(1536 * 1024).fill(7));
  const lease = await kv.lease(3_600);
  await kv.put("pub/leased", one, { lease });
  await kv.put("private", one);
  await expectSame(kv, reader, 1_102);
  await kv.revokeLease(lease.id);
  await kv.deletePrefix("pub/many/10");
  await expectSame(kv, reader, 990);

  await cluster.killAll("SIGTERM");
  // While the mirror is frozen, the replicas restart and forget the changes that its watch needs.
  mirror.signal("SIGSTOP");
  await cluster.startAll();
  await kv.delete("pub/many/1");
  await kv.put("pub/many/2", Uint8Array.of(2));
  const { revision: oldest } = await kv.put("private", one);
  const isCompacted = async (): Promise<boolean> => {
    await kv.compact(oldest);
    return (await kv.historyState()).oldest === oldest;
  };
  // Compaction keeps the changes of the last 30 s. Raising the revision drops them at once.
  if (SOAK) await eventually(isCompacted, { timeoutMs: WAIT_MS, everyMs: 2_000 });
  else await kv.raiseRevision(oldest + 100n);
  mirror.signal("SIGCONT");
  await expectSame(kv, reader, 989);

  await Promise.all([0, 1].map((id) => cluster.kill(id, "SIGKILL")));
  await eventually(async () => expect(await health()).toMatchObject({ status: "stale", keys: 989 }));
  expect((await reader.get("pub/many/2"))?.value).toEqual(Uint8Array.of(2));
  const outsider = join(temporaryFolder(), "cluster.json");
  copyFileSync(cluster.clusterPath, outsider);
  const get = (...args: string[]) =>
    run(KV, ["get", ...args, "--mirror", url, "--cluster", outsider, "--timeout", "3m"], { timeoutMs: 240_000 });
  expect(await get("pub/many/2", "--max-age", "5s")).toMatchObject({
    code: 3,
    stderr: expect.stringContaining("[STALE]"),
  });
  await Promise.all([0, 1].map((id) => cluster.startOne(id)));
  await eventually(async () => expect(await health()).toMatchObject({ status: "ok" }));

  await kv.now();
  await cluster.agreement(cluster.ids, WAIT_MS);
  await kvSucceeds("view", "remove", "4", "--yes");
  const { revision } = await kv.put("pub/new", bytesOf("member"));
  expect(await get("pub/new", "--min-revision", `${revision}`, "--max-age", "1h")).toMatchObject({
    code: 0,
    stdout: "member\n",
  });
  await expectSame(kv, reader, 990);
  const saved = join(cluster.folder, "answer.receipt");
  writeFileSync(saved, await (await fetch(`${url}get?key=pub/new`)).text());
  expect(await run(KV, ["verify", saved, "--cluster", outsider])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("pub/new"),
  });
  expect(await mirror.kill("SIGTERM")).toMatchObject({ code: 0 });
});

test("the documented nginx configuration caches mirror responses, forwards minRevision, and accepts maximum-length keys", {
  timeout: 600_000,
}, async ({ skip }) => {
  const program = installedNginx() ?? skip("nginx is not on PATH");
  const long = `pub/${"\xfe".repeat(4_092)}`;
  const store = new SignedStore({ "pub/a": "1", [long]: "2" });
  let answer = store.mirror();
  const forAnHour = (target: string) => {
    const answered = answer(target);
    return { ...answered, keepSeconds: answered.keepSeconds && 3_600 };
  };
  const origin = await servePublic({
    host: "127.0.0.1",
    port: 0,
    answer: forAnHour,
    onError: console.error,
    warn: console.error,
  });
  onTestFinished(() => origin.close());
  const nginx = await startNginx(program, origin.url);
  onTestFinished(() => nginx.close());
  const cached = async (target: string) => {
    const response = await fetch(nginx.url + target);
    await response.arrayBuffer();
    return ["x-cache", "access-control-allow-origin"].map((name) => response.headers.get(name));
  };
  await eventually(async () => expect(await cached("get?key=pub/a")).toEqual(["HIT", "*"]));
  for (let time = 0; time < 2; time++) expect(await cached("get?key=pub/a&min=2")).toEqual(["MISS", "*"]);
  const minRevision = store.write({ "pub/a": "new" });
  answer = store.mirror();
  const reader = await connectMirror({ cluster: store.notary.file, urls: [nginx.url], ...WAITING });
  expect(await reader.get("pub/a")).toMatchObject({ modRevision: 1n });
  expect(await reader.get("pub/a", { minRevision })).toMatchObject({ modRevision: 2n });
  const bounds = { from: bytesOf(long), to: bytesOf(`pub/${"\xff".repeat(4_092)}`) };
  expect((await reader.page(bounds)).entries).toHaveLength(1);
});

test("the quorate/verify bundle is small, has no imports, and verifies mirror reads after a membership change", {
  timeout: 600_000,
}, async () => {
  const built = new URL("verify.js", compiled("client/index"));
  const text = readFileSync(built, "utf8");
  expect(text.length).toBeLessThan(150_000);
  expect(text).not.toMatch(/\bimport\s*[("{*]|node:/);
  const verify = (await import(built.href)) as typeof import("../../../client/verify.ts");
  const store = new SignedStore({ "pub/a": "1" });
  const { notary } = store;
  notary.change((view) => notary.world.rotating(view, 0));
  const reader = await verify.connectMirror({
    cluster: notary.file,
    urls: [(await site(store.mirror())).url],
    ...WAITING,
  });
  const { receipt } = await reader.page({ key: "pub/a" });
  expect(verify.verifyReceipt(receipt, { cluster: notary.file }).get("pub/a")).toMatchObject({ value: "1" });
  await expect(reader.get("private")).rejects.toBeInstanceOf(verify.QuorateError);
});
