/** A compressed file is refused with the advice to decompress it, whichever command reads it. */
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { folderPerTest, kv } from "../streams.ts";

const folder = folderPerTest();

test("kv commands that read a file reject gzip input and name compression as a cause", async () => {
  const stdin = gzipSync("{}");
  const file = folder.in("file.gz");
  writeFileSync(file, stdin, { mode: 0o600 });
  await kv(["init", "--dir", folder.in("c")]);
  for (const argv of [
    ["import", file],
    ["txn"],
    ["verify", file],
    ["sign", file],
    ["proposal", "import", file],
    ["party", "add", file],
    ["view", "add", file],
    ["client", "grant", "--key-file", file],
    ["id", file],
    ["snapshot", "dump", file],
    ["get", "a", "--cluster", file],
  ]) {
    const { code, out, err } = await kv(argv, { stdin, env: { KV_CLUSTER: folder.in("c/cluster.json") } });
    expect({ argv, failed: code !== 0, output: out + err }).toEqual({
      argv,
      failed: true,
      output: expect.stringContaining("if it is compressed"),
    });
  }
});
