/**
 * The sessions and clients of the last two batches, whose next requests the leader expects (protocol section 4.1). Both are counted,
 * because otherwise one client with many sessions could fill the batch before the other clients have sent again.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { RequestQueue } from "../queue/request-queue.ts";

const FILL_PERCENT = 80;

export class Returning {
  readonly #queue: RequestQueue;
  #last: ReadonlyMap<Digest, ReadonlySet<number>> = new Map();
  #sessions = 0;
  #clients = 0;
  /** The clients without which no batch is full, each with the number of its sessions. They are at most four. */
  #needed: (readonly [client: Digest, sessions: number])[] = [];

  constructor(queue: RequestQueue) {
    this.#queue = queue;
  }

  decided(requests: readonly Request[]): void {
    const last = new Map<Digest, Set<number>>();
    for (const { client, session } of requests) last.set(client, (last.get(client) ?? new Set<number>()).add(session));
    const counts = new Map<Digest, number>();
    for (const [client, sessions] of last) counts.set(client, sessions.size);
    for (const [client, sessions] of this.#last) {
      let count = counts.get(client) ?? 0;
      const again = last.get(client);
      for (const session of sessions) if (!again?.has(session)) count++;
      counts.set(client, count);
    }
    this.#last = last;
    this.#clients = counts.size;
    this.#sessions = 0;
    for (const count of counts.values()) this.#sessions += count;
    const few = most(counts.size) === counts.size;
    const needed = (sessions: number): boolean => few || this.#sessions - sessions < most(this.#sessions);
    this.#needed = [...counts].filter(([, sessions]) => needed(sessions));
  }

  get back(): boolean {
    const { waiting, clients } = this.#queue;
    const enough = waiting >= most(this.#sessions) && clients >= most(this.#clients);
    return enough && this.#needed.every(([client]) => this.#queue.pendingOf(client) > 0);
  }

  /** Other clients wait for one client only. */
  get backButOne(): boolean {
    const { waiting, clients } = this.#queue;
    return this.#needed.some(([client, sessions]) => {
      const own = this.#queue.pendingOf(client);
      const others = clients - Math.min(1, own);
      return others > 0 && others >= most(this.#clients - 1) && waiting - own >= most(this.#sessions - sessions);
    });
  }
}

function most(count: number): number {
  return Math.ceil((count * FILL_PERCENT) / 100);
}
