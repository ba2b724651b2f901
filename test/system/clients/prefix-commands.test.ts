// Tier: system
/** `kv list`, `kv put --ttl`, `kv export`, `kv import` and `kv restore` on one prefix. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FORMATS } from "../../../cli/terminal/io.ts";
import { TestCluster } from "../../support/cluster.ts";
import { kv as run } from "../../unit/cli/streams.ts";

test("kv lists, exports, imports and restores the keys under a prefix", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const client = await cluster.connect();
  const kv = (...args: string[]) => run([...args, "--cluster", cluster.clusterPath, "--timeout", "60s"]);
  const out = async (...args: string[]) => {
    const ran = await kv(...args);
    expect(ran.code, ran.err).toBe(0);
    return ran.out;
  };
  const saved = (text: string) => {
    const path = join(cluster.folder, "saved.jsonl");
    writeFileSync(path, text);
    return path;
  };
  for (const key of ["other", "shop/a", "shop/b", "shop/c/1", "shop/c/2"]) await client.put(key, "old");
  await out("put", "shop/session", "s", "--ttl", "1d");
  await out("put", "shop/session", "s", "--ttl", "86400");
  expect((await out("lease", "list", "-o", "json")).match(/"id"/g)?.length).toBeLessThanOrEqual(2);
  expect(await kv("put", "k", "v", "--ttl", "4")).toMatchObject({ code: 2 });
  expect(await out("list", "shop/")).toBe("shop/a\told\nshop/b\told\nshop/c/\nshop/session\ts\n");
  expect(await out("list", "--keys-only")).toBe("other\nshop/\n");
  expect(await out("get", "other", "--owner")).toBe("-\nold\n");

  const snapshot = join(cluster.folder, "night.qsnap");
  await out("snapshot", "save", snapshot);
  const exported = await out("export", "--prefix", "shop/");
  const damage = async () => {
    await client.put("other", "new");
    await client.put("shop/a", "new");
    await client.put("shop/new", "new");
    await client.deletePrefix("shop/c/");
  };
  await damage();
  expect(await out("export", "--prefix", "shop/", "--revision", "7")).toBe(exported);

  const preview = "change\tshop/a\ncreate\tshop/c/1\ncreate\tshop/c/2\ndelete\tshop/new\n";
  const counts = "create 2, change 1, delete 1, unchanged 1, skip 1 with a lease\n";
  for (const source of [["--revision", "7"], [snapshot], [saved(exported)]]) {
    const restore = ["restore", ...source, "--prefix", "shop/"];
    expect(await out(...restore, "--dry-run")).toBe(`${preview}dry run: ${counts}`);
    expect(await kv(...restore)).toMatchObject({ code: 2, err: expect.stringContaining("--yes") });
    expect(await out(...restore, "--yes")).toBe(`${preview}restored: ${counts}`);
    expect(await out("export", "--prefix", "shop/")).toBe(exported);
    expect(await out("get", "other")).toBe("new\n");
    await damage();
  }
  expect(await out("restore", snapshot, "--prefix", "shop/", "--keep-new", "--dry-run")).not.toContain("shop/new");
  for (const prefix of ["", "other"])
    expect(await kv("restore", saved(exported), "--prefix", prefix, "--yes")).toMatchObject({ code: 2 });

  await client.put("köln", "€");
  expect(await out("export", "--prefix", "k", "--no-marks")).toBe('{"key":"k\\u00f6ln","value":"\\u20ac"}\n');
  expect(await out("export", "--prefix", "k", "--no-marks", "--utf8")).toBe('{"key":"köln","value":"€"}\n');

  await client.put("shop/b", "newest");
  const listings = [
    ["get", "shop/b"],
    ["history", "shop/b"],
    ["list", "shop/", "--owner"],
    ["range", "--stamps"],
  ];
  for (const listing of listings) {
    const path = saved(await out(...listing, "-o", "json"));
    await client.delete("shop/b");
    await out("import", path, "--leased-keys", "skip");
    expect(await out("get", "shop/b"), listing.join(" ")).toBe("newest\n");
  }
  const dump = saved(await out("snapshot", "dump", snapshot));
  const previewed = {
    code: 0,
    out: expect.stringContaining("delete\tshop/new"),
    err: expect.stringContaining('~ "shop/a": "new" -> "old"'),
  };
  expect(await kv("restore", dump, "--prefix", "shop/", "--dry-run", "--values")).toMatchObject(previewed);
  for (const source of [dump, snapshot]) {
    await client.delete("shop/c/2");
    expect(await kv("import", source)).toMatchObject({ code: 2, err: expect.stringContaining("(shop/session)") });
    expect(await client.get("shop/c/2")).toBeNull();
    expect(await kv("import", source, "--leased-keys", "skip")).toMatchObject({
      code: 0,
      err: expect.stringContaining("skipped 1 key (shop/session)"),
    });
    expect(await out("get", "shop/c/2")).toBe("old\n");
  }
  const lost = await run(["import", snapshot, "--cluster", join(cluster.folder, "none.json")]);
  expect(lost).toMatchObject({ code: 2, err: expect.stringContaining("kv init --from-snapshot") });
});

test("the reports of other commands, in every format, make kv import and kv restore change nothing", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = (line: string, stdin = "") =>
    run([...line.split(" "), "--cluster", cluster.clusterPath, "--timeout", "60s"], { stdin });
  const [snapshot, receipt] = [join(cluster.folder, "night.qsnap"), join(cluster.folder, "a.receipt")];
  for (const line of ["put p/a 1", "put p/b 2 --ttl 1d", `snapshot save ${snapshot}`])
    expect(await kv(line)).toMatchObject({ code: 0 });
  writeFileSync(receipt, (await kv("receipt p/a -o raw")).out);
  const { out: before } = await kv("export");
  const lists = ["lease", "client", "name", "rule", "proposal"].map((noun) => `${noun} list`);
  const reports = ["status", "view show", "whoami", "id", "retention show", "receipt p/a", "proposal log"];
  for (const command of [
    ...lists,
    ...reports,
    "import - --allow-incomplete",
    `verify ${receipt}`,
    `snapshot verify ${snapshot}`,
  ]) {
    let accepted = 0;
    for (const format of FORMATS) {
      const { code, out } = await kv(`${command} -o ${format}`);
      if (code !== 0) continue;
      accepted++;
      expect((await kv("restore - --prefix p/ --yes", out)).code, `${command} -o ${format}`).toBe(2);
      const imported = await kv("import -", out);
      if (imported.code !== 2) expect(imported.out, `${command} -o ${format}`).toContain("imported 0 records");
    }
    expect(accepted, command).toBeGreaterThan(0);
  }
  expect((await kv("export")).out).toBe(before);
});
