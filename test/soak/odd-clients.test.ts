// Tier: system, soak only
/**
 * Clients whose requests only one replica can authenticate (protocol section 4, "Vouching"), with real processes. An
 * honest client's writes continue, after at most one leader change for each replica that holds such a request.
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

/** Sends each replica a request from a new client, with a valid MAC for that replica and zeros for all others. */
async function withOneMac(cluster: TestCluster): Promise<void> {
  for (const replica of cluster.ids) {
    const client = await connect(cluster, replica, newIdentity(nodeCrypto));
    client.send(client.frameFor(client.request(1, PUT), { authentication: "vector", keys: true, alone: true }));
  }
}

/** Sends signed requests that omit the client's public keys, which only the connected replica knows. */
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
  ["one valid MAC", {}, () => withOneMac],
  ["signed without public keys, with rotating leaders", { rotation: 40 }, withoutKeys],
])(
  "honest writes succeed despite requests that only one replica can authenticate (%s)",
  async (_how, options, begin) => {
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
  },
);
