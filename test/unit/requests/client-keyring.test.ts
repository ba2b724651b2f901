// Tier: slow-unit
import { expect, test } from "vitest";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { ClientKeyring } from "../../../server/requests/client-keyring.ts";

test("a replica's key cache keeps a connected client's keys, and evicts a disconnected client's after 20,000 other clients", () => {
  const crypto: Crypto = { ...nodeCrypto, agree: () => new Uint8Array(32).fill(1) };
  const keyring = new ClientKeyring({
    crypto,
    cluster: crypto.sha256(Uint8Array.of(1)),
    mine: { boxSecret: new Uint8Array(32) },
  });
  let count = 0;
  const connect = (id: number) => {
    const keys = new Uint8Array(64);
    new DataView(keys.buffer).setUint32(0, ++count);
    const connection = {
      id,
      client: clientIdOf(crypto, publicKeysFrom(keys)),
      administers: false,
      close: () => undefined,
    };
    keyring.connected(connection, keys);
    return { connection, keys };
  };
  const [living, gone] = [connect(1), connect(2)];
  keyring.connected({ ...living.connection, id: 3 }, living.keys);
  for (const { connection } of [living, gone]) keyring.closed(connection);
  for (let id = 10; id < 20_020; id++) keyring.closed(connect(id).connection);
  expect(keyring.keysOf(living.connection.client, null)).not.toBeNull();
  expect(keyring.keysOf(gone.connection.client, null)).toBeNull();
});

test("a replica's key cache keeps fewer clients in a small heap", () => {
  const crypto: Crypto = { ...nodeCrypto, agree: () => new Uint8Array(32).fill(1) };
  const mine = { boxSecret: new Uint8Array(32) };
  const keyring = new ClientKeyring({
    crypto,
    cluster: crypto.sha256(Uint8Array.of(1)),
    mine,
    cacheLimit: { cacheBytesMax: 20_000 },
  });
  const clients = Array.from({ length: 20 }, (_, at) => {
    const keys = new Uint8Array(64).fill(at);
    const client = clientIdOf(crypto, publicKeysFrom(keys));
    keyring.keysOf(client, keys);
    return client;
  });
  expect([0, 19].map((at) => keyring.keysOf(clients[at] as string, null) !== null)).toEqual([false, true]);
});
