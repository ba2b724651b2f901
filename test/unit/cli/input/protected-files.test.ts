/** Which files the output of a command may replace. */
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { writeOutput } from "../../../../cli/input/piped-files.ts";
import { receiptFileAt } from "../../../../cli/receipt/receipt-file.ts";
import { destinationAt, refuseOtherFile } from "../../../../cli/snapshot/destination.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";

const folder = folderPerTest();
const statement = (signed: string) =>
  JSON.stringify({ format: 1, clusterId: "00", type: "statement", signed }, null, 2);
const WRITERS = [
  (path: string) => refuseOtherFile(destinationAt(path, testIo()), "11"),
  (path: string) => writeOutput(testIo(), path, statement("01")),
];
const PEM = "-----BEGIN EC PRIVATE KEY-----\n";

test("no output replaces a file of another kind", async () => {
  await kv(["init", "--replicas", "1", "--dir", folder.path]);
  const made = {
    pem: `-----BEGIN CERTIFICATE-----\n${PEM}`,
    utf16: Buffer.from(`\ufeff${readFileSync(folder.in("client.key"))}`, "utf16le"),
    join: '{"clusterId":"00","member":{}}',
    charter: '{"format":1,"parties":[]}',
    "cluster.json.views": "links",
    backup: 'QSNAP1{"clusterId":"00"}',
    export: '{"type":"statement"}',
  };
  for (const [name, content] of Object.entries(made)) writeFileSync(folder.in(name), content);
  symlinkSync("admin.key", folder.in("link"));
  for (const name of ["link", "cluster.json", "replica-0/replica.key", "replica-0/node.yaml", ...Object.keys(made)])
    for (const write of [...WRITERS, receiptFileAt])
      expect(() => write(folder.in(name)), name).toThrow("will not be overwritten");
});

test("a change to sign replaces an earlier one", () => {
  for (const signed of ["00", "01"]) writeOutput(testIo(), folder.in("file"), statement(signed));
  expect(readFileSync(folder.in("file"), "utf8")).toBe(statement("01"));
});
