/**
 * A bounded cache of clients' public keys and of the MAC keys derived from them (protocol section 2). A client id is a
 * hash of the public keys, so it proves which keys belong to the client.
 */
import { type Digest, ownCopyOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto, MacKey } from "../../protocol/crypto/contract.ts";
import {
  clientIdOf,
  type Identity,
  type PublicKeys,
  publicKeysFrom,
  sharedMacKey,
} from "../../protocol/crypto/identity.ts";
import type { ClientConnection } from "../network/base/contract.ts";
import type { CacheLimit } from "../service/state.ts";

const CLIENTS_KEPT_MAX = 20_000;
/** What the keys of one client take in the heap. */
const KEYS_HEAP_BYTES = 1_900;

type Connected = Pick<ClientConnection, "client" | "id" | "administers" | "close">;

export interface ClientKeys {
  readonly publicKeys: PublicKeys;
  readonly publicBytes: Uint8Array;
  readonly incoming: MacKey;
  readonly outgoing: MacKey;
}

export class ClientKeyring {
  readonly #crypto: Crypto;
  readonly #cluster: Digest;
  readonly #mine: Pick<Identity, "boxSecret">;
  readonly #cacheLimit: CacheLimit | undefined;
  /** An approximate LRU in two generations, each at most half of the limit. A use promotes to `#clients`. */
  #clients = new Map<Digest, ClientKeys>();
  #before = new Map<Digest, ClientKeys>();
  /** Keys of connected clients. Never evicted, because a watch receives events without sending anything. */
  readonly #connected = new Map<Digest, { readonly keys: ClientKeys; readonly connections: Map<number, Connected> }>();

  constructor(options: {
    crypto: Crypto;
    cluster: Digest;
    mine: Pick<Identity, "boxSecret">;
    cacheLimit?: CacheLimit | undefined;
  }) {
    this.#cacheLimit = options.cacheLimit;
    this.#crypto = options.crypto;
    this.#cluster = options.cluster;
    this.#mine = options.mine;
  }

  /** The client's cached keys, or else `given` if they match its id. */
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null {
    const known = this.#clients.get(client) ?? this.#kept(client) ?? this.#connected.get(client)?.keys;
    if (known) return known;
    if (!given) return null;
    const publicKeys = publicKeysFrom(given);
    if (clientIdOf(this.#crypto, publicKeys) !== client) return null;
    const shared = { cluster: this.#cluster, mine: this.#mine, theirs: publicKeys };
    try {
      const keys: ClientKeys = {
        publicKeys,
        publicBytes: ownCopyOf(given),
        incoming: sharedMacKey(this.#crypto, { ...shared, purpose: "client-to-replica" }),
        outgoing: sharedMacKey(this.#crypto, { ...shared, purpose: "replica-to-client" }),
      };
      this.#keep(client, keys);
      return keys;
    } catch (error) {
      if (error instanceof QuorateError) return null;
      throw error;
    }
  }

  connected(connection: Connected, given: Uint8Array): void {
    const { client, id } = connection;
    const keys = this.keysOf(client, given);
    if (!keys) return;
    const connections = this.#connected.get(client)?.connections ?? new Map();
    this.#connected.set(client, { keys, connections: connections.set(id, connection) });
  }

  closed({ client, id }: Pick<ClientConnection, "client" | "id">): void {
    const connections = this.#connected.get(client)?.connections;
    if (connections?.delete(id) && connections.size === 0) this.#connected.delete(client);
  }

  connectionsOf(client: Digest): Connected[] {
    return [...(this.#connected.get(client)?.connections.values() ?? [])];
  }

  #kept(client: Digest): ClientKeys | undefined {
    const keys = this.#before.get(client);
    if (keys) this.#keep(client, keys);
    return keys;
  }

  /** Caches the keys. Only the older generation is evicted, so a flood of new clients does not displace active ones. */
  #keep(client: Digest, keys: ClientKeys): void {
    const bytesMax = this.#cacheLimit?.cacheBytesMax ?? Number.POSITIVE_INFINITY;
    if (this.#clients.size >= Math.min(CLIENTS_KEPT_MAX, bytesMax / KEYS_HEAP_BYTES) / 2) {
      this.#before = this.#clients;
      this.#clients = new Map();
    }
    this.#clients.set(client, keys);
  }
}
