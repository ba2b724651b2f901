/** A compressed file is refused with the name of its format, whichever command reads it. */
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { compressionOf } from "../../../../protocol/config/compression.ts";
import { folderPerTest, kv } from "../streams.ts";

const folder = folderPerTest();

test.each([
  ["recognizes gzip compression", "gzip", "1f8b0800000000000003"],
  ["recognizes zstd compression", "zstd", "28b52ffd0458110000"],
  ["recognizes xz compression", "xz", "fd377a585a000004e6d6"],
  ["recognizes bzip2 compression", "bzip2", "425a6839314159265359"],
  ["recognizes lz4 compression", "lz4", "04224d186440a7"],
  ["recognizes zip compression", "zip", "504b03040a0000000000"],
  ["does not mistake text that starts with BZh9 for bzip2", undefined, Buffer.from("BZh9 is a key").toString("hex")],
  ["finds no compression in an empty file", undefined, ""],
])("kv's check of an input file's first bytes %s", (_, name, head) => {
  expect(compressionOf(Buffer.from(head, "hex"))?.name).toBe(name);
});

test("kv commands that read a file reject gzip input and name the compression", async () => {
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
      output: expect.stringContaining("compressed with gzip"),
    });
  }
});
