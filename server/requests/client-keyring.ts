/**
 * The keys of clients, and the MAC keys shared with each client (protocol section 2). MAC keys are derived once and then kept in
 * memory, for a limited number of clients. A client id is a hash of the client's public keys, so the id itself proves which keys belong to
 * the client.
 */
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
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

const CLIENTS_KEPT_MAX = 20_000;

/** The keys of one client. */
export interface ClientKeys {
  readonly publicKeys: PublicKeys;
  /** The same public keys in the form in which they are sent: 64 bytes. */
  readonly publicBytes: Uint8Array;
  /** The key for checking the MACs of the client's requests. */
  readonly incoming: MacKey;
  /** The key for the MACs of replies to the client. */
  readonly outgoing: MacKey;
}

export class ClientKeyring {
  readonly #crypto: Crypto;
  readonly #cluster: Digest;
  readonly #mine: Pick<Identity, "boxSecret">;
  /**
   * The keys that were used recently are in two maps: the most recently used ones are in `#clients`, and the others in `#before`. Each map
   * has the keys of at most half of `CLIENTS_KEPT_MAX` clients.
   */
  #clients = new Map<Digest, ClientKeys>();
  #before = new Map<Digest, ClientKeys>();
  /** The keys of connected clients stay, however many others come and go: a watch gets answers without sending anything. */
  readonly #connected = new Map<Digest, { readonly keys: ClientKeys; readonly connections: Set<number> }>();

  constructor(options: { crypto: Crypto; cluster: Digest; mine: Pick<Identity, "boxSecret"> }) {
    this.#crypto = options.crypto;
    this.#cluster = options.cluster;
    this.#mine = options.mine;
  }

  /**
   * Returns the keys of a client if they are known already, or if `given` contains them and they match the client's id. Otherwise returns
   * null.
   */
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
        publicBytes: copyOf(given),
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

  connected({ client, id }: Pick<ClientConnection, "client" | "id">, given: Uint8Array): void {
    const keys = this.keysOf(client, given);
    if (!keys) return;
    const connections = this.#connected.get(client)?.connections ?? new Set();
    this.#connected.set(client, { keys, connections: connections.add(id) });
  }

  closed({ client, id }: Pick<ClientConnection, "client" | "id">): void {
    const connections = this.#connected.get(client)?.connections;
    if (connections?.delete(id) && connections.size === 0) this.#connected.delete(client);
  }

  /** Returns the client's keys if they are in `#before`. It also stores them in `#clients`, because they are used again. */
  #kept(client: Digest): ClientKeys | undefined {
    const keys = this.#before.get(client);
    if (keys) this.#keep(client, keys);
    return keys;
  }

  /**
   * Stores the keys of a client. If there is no room, forgets the keys that were not used for the longest time. So even very many new
   * clients cannot remove the keys of active clients.
   */
  #keep(client: Digest, keys: ClientKeys): void {
    if (this.#clients.size >= CLIENTS_KEPT_MAX / 2) {
      this.#before = this.#clients;
      this.#clients = new Map();
    }
    this.#clients.set(client, keys);
  }
}
