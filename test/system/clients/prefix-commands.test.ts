/** `kv list`, `kv put --ttl`, `kv export`, `kv import` and `kv restore` on one prefix. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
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
  expect(await out("export", "--prefix", "k")).toBe('{"key":"k\\u00f6ln","value":"\\u20ac"}\n');
  expect(await out("export", "--prefix", "k", "--utf8")).toBe('{"key":"köln","value":"€"}\n');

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
    await out("import", path);
    expect(await out("get", "shop/b"), listing.join(" ")).toBe("newest\n");
  }
  await out("import", saved(await out("snapshot", "dump", snapshot)));
  expect(await out("get", "shop/c/2")).toBe("old\n");
});
