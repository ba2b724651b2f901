/** Detecting from its stdout that a kv-server child process has retired. */
import { writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { startReplica } from "../../../../cli/local/replica-process.ts";
import { folderPerTest } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

test.each([
  ["ready replica=0 clients=a:1\\nretired replica=0: no longer a member\\n", true],
  ["ready replica=0 clients=a:1\\n", false],
  ["", false],
])("a replica that prints %j counts as retired: %s", async (output, retired) => {
  writeFileSync(folder.in("server.mjs"), `process.stdout.write("${output}");`);
  const replica = startReplica({ config: "", log: folder.in("log"), program: pathToFileURL(folder.in("server.mjs")) });
  expect(await replica.exited).toEqual({ code: 0, signal: null });
  expect(await replica.retired).toBe(retired);
});
