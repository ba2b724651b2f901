/**
 * Clients that prove their requests to one replica only (protocol section 4, "Vouching"), beside an honest one, with real
 * processes: the honest writes go on, after one change of leader at most for each replica that has such a request waiting.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import { type Identity, newIdentity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { FAILOVER, TestCluster } from "../support/cluster.ts";
import { Load } from "../support/load.ts";
import { WireClient } from "../support/wire.ts";

const ROUNDS = 8;
const open: WireClient[] = [];

afterEach(() => {
  for (const { socket } of open.splice(0)) socket.close();
});

async function connect(cluster: TestCluster, replica: number, identity: Identity): Promise<WireClient> {
  const client = await WireClient.open(cluster.file, { replica, identity, session: Date.now() * 1_000 + replica });
  open.push(client);
  return client;
}

const PUT = { type: "put", key: Buffer.from("odd"), value: Buffer.from("x"), ifRevision: null } as const;

/** Of a new client for each replica: its MAC is good there, and all others are zero. */
async function withOneMac(cluster: TestCluster): Promise<void> {
  for (const replica of cluster.ids) {
    const client = await connect(cluster, replica, newIdentity(nodeCrypto));
    client.send(client.frameFor(client.request(1, PUT), { authentication: "vector", keys: true, alone: true }));
  }
}

/** Signed, without the keys that only the replica knows to which the client is connected. */
function withoutKeys(): (cluster: TestCluster) => Promise<void> {
  const clients = new Map<number, WireClient>();
  let sequence = 0;
  return async (cluster) => {
    sequence++;
    for (const replica of cluster.ids) {
      const client = clients.get(replica) ?? (await connect(cluster, replica, newIdentity(nodeCrypto)));
      clients.set(replica, client);
      const request = client.request(sequence, PUT);
      client.send(client.frameFor(request, { authentication: "signature", keys: false, alone: true }));
    }
  };
}

test.each([
  ["with one good MAC", {}, () => withOneMac],
  ["signed, without the keys of their client, where leaders take turns", { rotation: 40 }, withoutKeys],
])("requests that one replica alone can check, %s: every honest write succeeds", async (_how, options, begin) => {
  const cluster = await TestCluster.start({ ...FAILOVER, ...options });
  const load = new Load({ connections: [await cluster.connect()], writers: 4, strict: true, putTimeoutMs: 30_000 });
  await load.progress(20);
  const send = begin();
  for (let round = 0; round < ROUNDS; round++) {
    await send(cluster);
    await load.progress(20, 30_000);
    await sleep(200);
  }
  await load.stop();
  await cluster.agreement();
  if ("rotation" in options) return;
  const regencies = await Promise.all(cluster.ids.map(async (id) => (await cluster.status(id)).regency));
  expect(Math.max(...regencies), "fewer changes of leader than rounds").toBeLessThan(ROUNDS / 2);
});
