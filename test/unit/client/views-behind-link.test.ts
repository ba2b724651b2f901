import { symlinkSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { expect, test } from "vitest";
import { viewsBeside } from "../../../client/files/view-file.ts";
import { folderPerTest } from "../cli/streams.ts";

const folder = folderPerTest();

test("a link to a cluster file uses the views of its target, unless it has more of its own", () => {
  const used = () => basename(viewsBeside(folder.in("link.json")));
  writeFileSync(folder.in("cluster.json"), "{}");
  symlinkSync("cluster.json", folder.in("link.json"));
  expect(used()).toBe("link.json.views");
  writeFileSync(folder.in("cluster.json.views"), "1");
  expect(used()).toBe("cluster.json.views");
  writeFileSync(folder.in("link.json.views"), "12");
  expect(used()).toBe("link.json.views");
});
