/**
 * Remembers which clients connect without encryption. Administrators look at this list before they forbid such connections, because these
 * clients would then be refused (docs/operations.md, "Encryption"). The list has a limit, and is empty after a restart.
 */
import { bytesOf, type Digest, hex } from "../../protocol/base/bytes.ts";

const DAY_MS = 86_400_000;
/** A client that has not connected without encryption for this time is forgotten. */
const REMEMBERED_MS = 7 * DAY_MS;
/** The greatest number of clients that are remembered although they are not connected. */
const REMEMBERED_MAX = 1_000;
const NAMED_MAX = 20;

export interface PlainClientsStatus {
  /**
   * How many clients connected without encryption in the last 7 days. Connections before the start of this replica do not count. Of the
   * clients that are not connected at the moment, at most 1,000 count.
   */
  readonly count: number;
  /**
   * The clients that connected last without encryption, at most 20. `client` is the client's id. `lastMs` is the time at which it was last
   * connected.
   */
  readonly newest: readonly { readonly client: string; readonly lastMs: number }[];
}

export class PlainClients {
  readonly #nowMs: () => number;
  /** How many connections without encryption each client has. */
  readonly #connected = new Map<Digest, number>();
  /**
   * The clients that have no connection without encryption at the moment, with the time of their last one. The client with the oldest time
   * is first.
   */
  readonly #gone = new Map<Digest, number>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Call this when a client tries to connect without encryption, even if the replica refuses the connection. */
  tried(client: Digest): void {
    if (this.#connected.has(client)) return;
    this.#gone.delete(client);
    this.#gone.set(client, this.#nowMs());
    const [oldest] = this.#gone.keys();
    if (oldest !== undefined && this.#gone.size > REMEMBERED_MAX) this.#gone.delete(oldest);
  }

  connected(client: Digest): void {
    this.#gone.delete(client);
    this.#connected.set(client, (this.#connected.get(client) ?? 0) + 1);
  }

  disconnected(client: Digest): void {
    const left = (this.#connected.get(client) ?? 1) - 1;
    if (left > 0) {
      this.#connected.set(client, left);
      return;
    }
    this.#connected.delete(client);
    this.tried(client);
  }

  get status(): PlainClientsStatus {
    const nowMs = this.#nowMs();
    for (const [client, lastMs] of this.#gone) if (lastMs < nowMs - REMEMBERED_MS) this.#gone.delete(client);
    const connected = [...this.#connected.keys()].slice(0, NAMED_MAX).map((client) => [client, nowMs] as const);
    const gone = [...this.#gone].slice(-NAMED_MAX).reverse();
    const newest = [...connected, ...gone].slice(0, NAMED_MAX);
    return {
      count: this.#connected.size + this.#gone.size,
      newest: newest.map(([client, lastMs]) => ({ client: hex(bytesOf(client)), lastMs })),
    };
  }
}
