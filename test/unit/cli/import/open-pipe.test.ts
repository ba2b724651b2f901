// Tier: slow-unit
/** `kv import` writes the keys of a pipe as they arrive, unless that would delete history. */
import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { run } from "../../../../cli/program.ts";
import { JsonObjects } from "../../../../platform/json-objects.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { newCluster } from "../commands/fake-cluster.ts";
import { testIo } from "../streams.ts";

function answer(key: string, revision = 5): string {
  return `${JSON.stringify({ header: { revision }, kvs: [{ key: btoa(key), value: btoa("1") }], count: 1 })}\n`;
}

function piping({ kv, cluster, network }: ReturnType<typeof newCluster>, ...flags: string[]) {
  const stdin = new PassThrough();
  const io = { ...testIo({ network }), stdin };
  const code = run(["--cluster", cluster, "--timeout", "20s", "import", "-", ...flags], io);
  async function arrives(key: string): Promise<void> {
    while ((await kv(`get ${key}`)).code !== 0);
  }
  return { stdin, io, code, arrives };
}

test.for([
  ["a new cluster", [], [], answer],
  ["a cluster that an earlier import has raised", ["import -", "put own 1"], [], answer],
  ["a used cluster with --keep-revision", ["put own 1"], ["--keep-revision"], answer],
  [
    "a used cluster, if they are short JSON lines",
    ["put own 1"],
    [],
    (key: string) => `{"key":"${key}","value":"1"}\n`,
  ],
] as const)("writes the records of an open pipe into %s", async ([, before, flags, text]) => {
  const target = newCluster();
  for (const line of before) await target.kv(line, answer("earlier"));
  const { stdin, code, arrives } = piping(target, ...flags);
  for (const key of ["a", "b"]) {
    stdin.write(text(key));
    await arrives(key);
  }
  stdin.end();
  expect(await code).toBe(0);
});

test("holds back the records from the first that would delete history, and keeps it if the input is damaged", async () => {
  const target = newCluster();
  const { stdin, io, code, arrives } = piping(target, "--delete-history");
  stdin.write(answer("a"));
  await arrives("a");
  await target.kv("put a 2");
  stdin.end(`${answer("b", 3_000_000_000)}{"header":`);
  expect([await code, io.err()]).toEqual([2, expect.stringMatching(/reading the input to its end.*truncated/s)]);
  expect([(await target.kv("get a --revision 1000000001")).out, await target.listed()]).toEqual(["1\n", "a\t2\n"]);
});

test("the reader keeps no text of responses that have ended", () => {
  const objects = new JsonObjects(2);
  objects.push(utf8(`${answer("a")}${answer("b")}{"kvs":[`));
  expect(objects.documents.map((text) => JSON.parse(text).kvs)).toEqual([[0], [0]]);
  expect(objects.around).toBe('\n{"kvs":[');
});
