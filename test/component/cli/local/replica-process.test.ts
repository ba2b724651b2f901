// Tier: component
/** Detecting from its stdout that a kv-server child process has retired. */
import { writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { startReplica } from "../../../../cli/local/replica-process.ts";
import { folderPerTest } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

test.each([
  [
    "removed from the cluster if it printed a retired line",
    "ready replica=0 clients=a:1\\nretired replica=0: no longer a member\\n",
    true,
  ],
  ["still a member if it printed only its ready line", "ready replica=0 clients=a:1\\n", false],
  ["still a member if it printed nothing", "", false],
])("the launcher of local replicas treats an exited kv-server as %s", async (_, output, retired) => {
  writeFileSync(folder.in("server.mjs"), `process.stdout.write("${output}");`);
  const replica = startReplica({ config: "", log: folder.in("log"), program: pathToFileURL(folder.in("server.mjs")) });
  expect(await replica.exited).toEqual({ code: 0, signal: null });
  expect(await replica.retired).toBe(retired);
});
