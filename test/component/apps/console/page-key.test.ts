/** An administrator's key never enters the browser, whatever its file is called and says. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { ClusterAnswer } from "../../../../apps/console/api.ts";
import { openConsole } from "../../../../apps/console/console-server.ts";
import { chooseCluster } from "../../../../cli/input/globals.ts";
import { writeCluster } from "../../../../cli/local/write-cluster.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { folderPerTest } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

const read = (name: string): string => readFileSync(folder.in(`c/${name}`), "utf8");
const write = (name: string, text: string): void => writeFileSync(folder.in(`c/${name}`), text, { mode: 0o600 });

async function written(clients: "open" | "listed"): Promise<void> {
  const place = { directory: folder.in("c"), replicas: 1, hosts: ["127.0.0.1"], basePort: 7_000 };
  await writeCluster({ ...place, clients, signedRequests: false });
}

/** The key file that the page gets. No part of the answer has a secret of admin.key. */
async function handed(identity: string): Promise<string | null> {
  const cluster = chooseCluster({ cluster: folder.in("c/cluster.json") });
  const server = await openConsole({ cluster, identity: folder.in(`c/${identity}`), port: 0, follow: async () => {} });
  try {
    const headers = { Authorization: `Bearer ${server.token}` };
    const text = await (await fetch(`http://127.0.0.1:${server.port}/api/cluster`, { headers })).text();
    const { signSeed, boxSecret } = JSON.parse(read("admin.key"));
    expect([text.includes(signSeed), text.includes(boxSecret)]).toEqual([false, false]);
    return (JSON.parse(text) as ClusterAnswer).keyFile;
  } finally {
    await server.close();
  }
}

test("with admin.key the page gets client.key, or no key at all", async () => {
  await written("listed");
  expect(await handed("admin.key")).toBe(read("client.key"));
  write("client.key", "damaged");
  expect(await handed("admin.key")).toBeNull();
  rmSync(folder.in("c/client.key"));
  expect(await handed("admin.key")).toBeNull();
});

test("in an open cluster a new key serves", async () => {
  await written("open");
  rmSync(folder.in("c/client.key"), { force: true });
  expect(JSON.parse((await handed("admin.key")) ?? "")).toMatchObject({ role: "client" });
});

test("an administrator's key stays out if its file calls it a client's, and so does one that only its file calls so", async () => {
  await written("listed");
  write("client.key", read("admin.key").replace('"admin"', '"client"'));
  expect(await handed("client.key")).toBeNull();
  write("future.key", keyFileText("admin", newIdentity(nodeCrypto)));
  expect(await handed("future.key")).toBeNull();
});
