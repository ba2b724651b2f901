import { mkdirSync } from "node:fs";
import { expect, test } from "vitest";
import { readVariable } from "../../../platform/environment.ts";
import { folderPerTest } from "../cli/streams.ts";

const folder = folderPerTest();

test.each([
  ["KV_TIMEOUT", "3s \t\r", "3s"],
  ["KV_CLUSTER", " my cluster.json  ", " my cluster.json"],
  ["KV_CLUSTER", " \r", ""],
  ["KV_CLUSTER", undefined, undefined],
  ["ETCDCTL_USER", "root \r", "root"],
  ["ETCDCTL_USER", "root:secret \r", "root:secret "],
  ["ETCDCTL_PASSWORD", "secret \r", "secret "],
])("the variable %s with the text %j means %j", (name, text, value) => {
  expect(readVariable({ [name]: text }, name)).toBe(value);
});

test("a data directory whose name ends in a space is not abandoned for one without", () => {
  for (const name of ["data", "data "]) mkdirSync(folder.in(name));
  expect(readVariable({ QUORATE_DATA_DIR: folder.in("data \r") }, "QUORATE_DATA_DIR")).toBe(folder.in("data "));
});
