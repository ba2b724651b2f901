/**
 * The clients that connect without encryption, for administrators to review before they require it
 * (docs/operating/older-releases.md). Bounded, and empty after a restart.
 */
import { bytesOf, type Digest, hex } from "../../protocol/base/bytes.ts";
import { evictOldest } from "../../protocol/base/eviction.ts";
import type { PlainClientsStatus } from "../../protocol/status.ts";

const DAY_MS = 86_400_000;
const REMEMBERED_MS = 7 * DAY_MS;
/** The maximum number of disconnected clients remembered; the oldest is evicted. */
const REMEMBERED_MAX = 1_000;
const NAMED_MAX = 20;

export class PlainClients {
  readonly #nowMs: () => number;
  readonly #connected = new Map<Digest, number>();
  /** When each disconnected client last had such a connection, oldest first. */
  readonly #gone = new Map<Digest, number>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Records a connection attempt, even a refused one. */
  tried(client: Digest): void {
    if (this.#connected.has(client)) return;
    this.#gone.delete(client);
    this.#gone.set(client, this.#nowMs());
    evictOldest(this.#gone, REMEMBERED_MAX);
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
