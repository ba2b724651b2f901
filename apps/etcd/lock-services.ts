/** etcd's `Lock` and `Election` services (queue.ts). */
import type Long from "long";
import type { StoreEntry } from "../../protocol/store/store-commands.ts";
import type { Call, StreamCall } from "./calls.ts";
import { EtcdError, status } from "./errors.ts";
import { requireKey } from "./key-range.ts";
import type { Answer, KeyValue } from "./messages.ts";
import { numberOf } from "./numbers.ts";
import { keyValueOf } from "./operations.ts";
import { announce, entriesOf, leave, queueOf, type Waiter, waitUntilFirst } from "./queue.ts";
import { writeRelease } from "./queue-writes.ts";
import { as, type Store } from "./store.ts";

interface Named {
  readonly name: Uint8Array;
}

interface LeaderKey extends Named {
  readonly key: Uint8Array;
  readonly rev: Long | number;
  readonly lease: Long;
}

interface OfLeader {
  readonly leader?: (LeaderKey & { readonly rev: Long }) | null;
}

interface Leader extends Answer {
  readonly kv: KeyValue;
}

export class LockService {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async lock({ name, lease }: Named & { readonly lease: Long }, { signal }: Call) {
    const { key } = await this.#store.finishing(waitUntilFirst(this.#store, { name, lease, value: null }, signal));
    return { header: this.#store.header(), key };
  }

  async unlock({ key }: { readonly key: Uint8Array }, { signal }: Call): Promise<Answer> {
    const command = { type: "delete", key: requireKey(key), ifRevision: null } as const;
    const result = await writeRelease(this.#store, { keys: [key], command, isOfLock: true }, { signal });
    if (result.type !== "absent") as("deleted", result);
    return { header: this.#store.header() };
  }
}

export class ElectionService {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async campaign(
    request: Named & { readonly lease: Long; readonly value: Uint8Array },
    { signal }: Call,
  ): Promise<Answer & { readonly leader: LeaderKey }> {
    const { key, createRevision, lease } = await this.#store.finishing(waitUntilFirst(this.#store, request, signal));
    return { header: this.#store.header(), leader: { name: request.name, key, rev: createRevision, lease } };
  }

  async proclaim({ leader, value }: OfLeader & { readonly value: Uint8Array }, { signal }: Call): Promise<Answer> {
    const revision = await announce(this.#store, { ...waiterOf(leader), value }, signal);
    if (revision === null) throw new EtcdError(status.UNKNOWN, "election: not leader");
    return { header: this.#store.header(revision) };
  }

  async resign({ leader }: OfLeader, { signal }: Call): Promise<Answer> {
    return { header: this.#store.header(await leave(this.#store, waiterOf(leader), signal)) };
  }

  async leader({ name }: Named): Promise<Leader> {
    const { leader, revision } = await this.#leaderOf(name);
    if (!leader) throw new EtcdError(status.UNKNOWN, "election: no leader");
    return { header: this.#store.header(revision), kv: keyValueOf(leader) };
  }

  /** Sends the value of the election's winner, and again after each change. */
  async observe(requests: AsyncIterable<Named>, { signal, send }: StreamCall<Leader>): Promise<void> {
    for await (const { name } of requests) {
      let { leader, revision } = await this.#leaderOf(name);
      const wanted = { ranges: [queueOf(name)], puts: true, deletes: true, keysOnly: true };
      const { feed, close } = this.#store.watch(wanted, revision);
      const abort = (): void => feed.fail(signal.reason, { atOnce: true });
      signal.addEventListener("abort", abort, { once: true });
      try {
        for (let sent = 0; !signal.aborted; { leader, revision } = await this.#leaderOf(name)) {
          if (leader && leader.modRevision !== sent) {
            sent = leader.modRevision;
            await send({ header: this.#store.header(revision), kv: keyValueOf(leader) });
          }
          await feed.next();
        }
      } catch (error) {
        if (!signal.aborted) throw error;
      } finally {
        signal.removeEventListener("abort", abort);
        close();
      }
    }
  }

  async #leaderOf(name: Uint8Array): Promise<{ readonly leader: StoreEntry | undefined; readonly revision: number }> {
    const { entries, revision } = await entriesOf(this.#store, queueOf(name), { keysOnly: false });
    return { leader: entries[0], revision };
  }
}

/** @throws EtcdError */
function waiterOf(leader: OfLeader["leader"]): Waiter {
  if (!leader) throw new EtcdError(status.UNKNOWN, '"leader" field must be provided');
  return { key: leader.key, createRevision: numberOf(leader.rev), lease: leader.lease };
}
