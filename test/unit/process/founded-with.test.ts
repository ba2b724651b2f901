import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { setStoresAside } from "../../../cli/local/set-aside.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { type ClusterFile, clusterFileText, clusterOf } from "../../../protocol/membership/cluster.ts";
import { openUnlessEdited, refuseOtherData } from "../../../server/process/founded-with.ts";
import { folderPerTest } from "../cli/streams.ts";
import { Notary } from "../protocol/proofs/notary.ts";

const folder = folderPerTest();
const OPEN: ClusterFile = { ...new Notary().file, clients: "open" };
const CLOSED: ClusterFile = { ...OPEN, clients: [] };

function start(clusterFile: ClusterFile): Promise<string> {
  const cluster = clusterOf(nodeCrypto, clusterFile);
  const config = { dataDir: folder.path, cluster, clusterFile, clusterPath: "cluster.json", replica: 3 };
  return openUnlessEdited(config, async () => {
    for (const store of ["journal", "state"]) mkdirSync(folder.in(store), { recursive: true });
    return "opened";
  });
}

test.each([
  ["closed", OPEN, CLOSED],
  ["opened", CLOSED, OPEN],
])("a replica refuses a cluster file that was %s by hand, until it is restored", async (_, founded, edited) => {
  await start(founded);
  await expect(start(edited)).rejects.toMatchObject({ code: "CLUSTER_MISMATCH" });
  expect(readFileSync(folder.in("founded-with.json"), "utf8")).toBe(clusterFileText(founded));
  expect(await start({ ...founded, members: founded.members.toReversed(), faultModel: "plain" })).toBe("opened");
});

test("a validation refuses the data of another cluster, and of an edited cluster file", async () => {
  const validate = (clusterFile: ClusterFile) => {
    const cluster = clusterOf(nodeCrypto, clusterFile);
    return refuseOtherData({ dataDir: folder.path, cluster, clusterFile, clusterPath: "cluster.json", replica: 3 });
  };
  const other = { ...OPEN, clusterId: "1".repeat(64) };
  writeFileSync(folder.in("founding.json"), JSON.stringify({ format: 1, clusterId: OPEN.clusterId }));
  await expect(validate(other)).rejects.toThrow("belongs to a different cluster");
  await validate(OPEN);
  rmSync(folder.in("founding.json"));
  await start(OPEN);
  await validate(OPEN);
  await expect(validate(other)).rejects.toThrow("belongs to a different cluster");
  await expect(validate(CLOSED)).rejects.toThrow("was edited");
});

test("a replica that ran with an edited cluster file accepts the original after kv recover", async () => {
  await start(CLOSED);
  await expect(start(OPEN)).rejects.toThrow("kv recover --replica 3");
  setStoresAside(folder.path);
  expect(await start(OPEN)).toBe("opened");
  expect(await start(OPEN)).toBe("opened");
});

test.each<[string, (path: string) => void]>([
  ["missing", () => {}],
  ["truncated", (path) => writeFileSync(path, clusterFileText(CLOSED).slice(0, 100))],
  ["a directory", (path) => mkdirSync(path)],
  ["invalid", (path) => writeFileSync(path, clusterFileText({ ...CLOSED, f: 9 }))],
  ["another cluster's", (path) => writeFileSync(path, clusterFileText({ ...CLOSED, clusterId: "1".repeat(64) }))],
])("a replica starts if its copy of the cluster file is %s", async (_, replace) => {
  await start(OPEN);
  rmSync(folder.in("founded-with.json"));
  replace(folder.in("founded-with.json"));
  expect(await start(OPEN)).toBe("opened");
});
