/** Which files the output of a command may replace. */
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { writeOutput } from "../../../../cli/input/piped-files.ts";
import { receiptFileAt } from "../../../../cli/receipt/receipt-file.ts";
import { destinationAt } from "../../../../cli/snapshot/destination.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";

const folder = folderPerTest();
const WRITERS = [(path: string) => destinationAt(path, testIo()), (path: string) => writeOutput(testIo(), path, "new")];
const PEM = "-----BEGIN EC PRIVATE KEY-----\n";

test("no output replaces a key, a cluster file or a node's configuration", async () => {
  await kv(["init", "--replicas", "1", "--dir", folder.path]);
  const made = {
    pem: `-----BEGIN CERTIFICATE-----\n${PEM}`,
    utf16: Buffer.from(`\ufeff${readFileSync(folder.in("client.key"))}`, "utf16le"),
    join: '{"clusterId":"00","member":{}}',
    charter: '{"format":1,"parties":[]}',
    "cluster.json.views": "links",
  };
  for (const [name, content] of Object.entries(made)) writeFileSync(folder.in(name), content);
  symlinkSync("admin.key", folder.in("link"));
  for (const name of ["link", "cluster.json", "replica-0/replica.key", "replica-0/node.yaml", ...Object.keys(made)])
    for (const write of [...WRITERS, receiptFileAt])
      expect(() => write(folder.in(name)), name).toThrow("will not be overwritten");
});

test.for([
  ["a snapshot that stores keys", `QSNAP1{"clusterId":"00","members":[]}\n${PEM}`],
  ["an export that stores keys", JSON.stringify({ key: "signSeed", value: `{"signSeed":"00"}\n${PEM}` })],
  ["a signed statement", JSON.stringify({ format: 1, clusterId: "00", type: "statement", signed: "00" }, null, 2)],
] as const)("an output replaces %s", ([, content]) => {
  writeFileSync(folder.in("file"), content);
  for (const write of WRITERS) write(folder.in("file"));
  expect(readFileSync(folder.in("file"), "utf8")).toBe("new");
});
