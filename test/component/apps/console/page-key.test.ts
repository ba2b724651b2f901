// Tier: component
/** An administrator's key never reaches the browser, whatever its file's name and declared role. */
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

async function createCluster(clients: "open" | "listed"): Promise<void> {
  const place = { directory: folder.in("c"), replicas: 1, hosts: ["127.0.0.1"], basePort: 7_000 };
  await writeCluster({ ...place, clients, signedRequests: false });
}

/** The key file that the page gets. Also asserts that the response contains no secret of admin.key. */
async function keyServedFor(identity: string): Promise<string | null> {
  const cluster = chooseCluster({ cluster: folder.in("c/cluster.json") });
  const server = await openConsole({
    cluster,
    identity: folder.in(`c/${identity}`),
    port: 0,
    follow: async () => {},
    warn: () => {},
  });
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

test("a console started with admin.key gives the browser client.key instead, or no key if that is damaged or missing", async () => {
  await createCluster("listed");
  expect(await keyServedFor("admin.key")).toBe(read("client.key"));
  write("client.key", "damaged");
  expect(await keyServedFor("admin.key")).toBeNull();
  rmSync(folder.in("c/client.key"));
  expect(await keyServedFor("admin.key")).toBeNull();
});

test("a console started with admin.key generates a client key for the browser if the cluster admits any client", async () => {
  await createCluster("open");
  rmSync(folder.in("c/client.key"), { force: true });
  expect(JSON.parse((await keyServedFor("admin.key")) ?? "")).toMatchObject({ role: "client" });
});

test("the console never gives the browser an administrator's key, even in a client key file, or any admin key file", async () => {
  await createCluster("listed");
  write("client.key", read("admin.key").replace('"admin"', '"client"'));
  expect(await keyServedFor("client.key")).toBeNull();
  write("future.key", keyFileText("admin", newIdentity(nodeCrypto)));
  expect(await keyServedFor("future.key")).toBeNull();
});
