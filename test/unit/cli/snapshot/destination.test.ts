/** Which files a snapshot may replace. */
import { writeFileSync } from "node:fs";
import { expect, it, onTestFinished } from "vitest";
import { refuseOtherFile } from "../../../../cli/snapshot/destination.ts";
import { temporaryFolder } from "../streams.ts";
import { History, Keys } from "./histories.ts";

it("a snapshot replaces only an empty file or a snapshot of the same cluster", async () => {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const keys = await Keys.create(folder.in("c"));
  const to = { type: "file", path: folder.in("file") } as const;
  const history = History.of(keys).put("a", "1");
  await history.writeSnapshot(to.path, { roots: { 0: history.last, 1: history.last } });
  refuseOtherFile(to, keys.file.clusterId);
  expect(() => refuseOtherFile(to, "1".repeat(64))).toThrow("a snapshot of another cluster");
  writeFileSync(to.path, "an export");
  expect(() => refuseOtherFile(to, keys.file.clusterId)).toThrow("is not a snapshot");
  writeFileSync(to.path, "");
  refuseOtherFile(to, keys.file.clusterId);
});
