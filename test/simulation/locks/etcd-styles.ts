/**
 * The five ways to hold a lock through the etcd API. The libraries send the requests of Go's `concurrency` package and
 * of Node's `etcd3`. They count every key under the prefix, and learn of a deletion from the ledger instead of a watch.
 */
import Long from "long";
import { EtcdError, status } from "../../../apps/etcd/errors.ts";
import type { RequestOp } from "../../../apps/etcd/messages.ts";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import {
  type ApiServer,
  callOf,
  createdAt,
  firstCreated,
  get,
  lastCreatedBefore,
  put,
  remove,
  untilAborted,
} from "./api-server.ts";
import type { Ledger } from "./ledger.ts";
import type { Style } from "./plan.ts";

/** One call, at the server that the program uses now. */
export interface Via {
  readonly server: ApiServer;
  readonly signal: AbortSignal | undefined;
}

/** One attempt to get a lock, and the holding that may follow. */
export abstract class Contender {
  /** The key's createRevision, as far as the client was told. The Lock service tells none. */
  token = 0;
  protected readonly name: string;
  protected readonly lease: Long;
  protected readonly ledger: Ledger;

  constructor(name: string, lease: Long, ledger: Ledger) {
    this.name = name;
    this.lease = lease;
    this.ledger = ledger;
  }

  get key(): string {
    return `${this.name}/${this.lease.toString(16)}`;
  }

  abstract take(via: Via, value: string): Promise<void>;
  abstract release(via: Via): Promise<unknown>;
  proclaim?(via: Via, value: string): Promise<unknown>;
}

class ServiceLock extends Contender {
  async take({ server, signal }: Via): Promise<void> {
    await server.locks.lock({ name: bytesOf(this.name), lease: this.lease }, callOf(signal));
  }

  release({ server, signal }: Via): Promise<unknown> {
    return server.locks.unlock({ key: bytesOf(this.key) }, callOf(signal));
  }
}

class ServiceElection extends Contender {
  async take({ server, signal }: Via, value: string): Promise<void> {
    const request = { name: bytesOf(this.name), lease: this.lease, value: bytesOf(value) };
    this.token = Number((await server.elections.campaign(request, callOf(signal))).leader.rev);
  }

  override proclaim({ server, signal }: Via, value: string): Promise<unknown> {
    return server.elections.proclaim({ leader: this.#leader, value: bytesOf(value) }, callOf(signal));
  }

  release({ server, signal }: Via): Promise<unknown> {
    return server.elections.resign({ leader: this.#leader }, callOf(signal));
  }

  get #leader() {
    return { name: bytesOf(this.name), key: bytesOf(this.key), rev: Long.fromNumber(this.token), lease: this.lease };
  }
}

export abstract class Library extends Contender {
  /** Creates the key, or adopts it. `more` is read in both branches. */
  protected async enter({ server, signal }: Via, value: string, more: readonly RequestOp[] = []) {
    const success = [{ request_put: put(this.key, value, this.lease) }, ...more];
    const failure = [{ request_range: get(this.key) }, ...more];
    const request = { compare: [createdAt(this.key, 0)], success, failure };
    const { header, responses } = await untilAborted(signal, server.kv.txn(request, callOf(signal)));
    const adopted = responses[0]?.response_range?.kvs[0];
    this.token = adopted?.create_revision ?? header.revision;
    return { adopted, revision: header.revision, more: responses.slice(1) };
  }

  protected async waitForKeysBefore({ server, signal }: Via, revision: number): Promise<void> {
    // A bound of 0 would select all keys.
    while (revision > 1) {
      const range = server.kv.range(lastCreatedBefore(`${this.name}/`, revision), callOf(signal));
      const [before] = (await untilAborted(signal, range)).kvs;
      if (!before) return;
      await untilAborted(signal, this.ledger.untilDeleted(latin1(before.key), before.create_revision ?? 0));
    }
  }

  protected async ifOwn({ server, signal }: Via, operation: RequestOp): Promise<boolean> {
    const request = { compare: [createdAt(this.key, this.token)], success: [operation], failure: [] };
    return (await untilAborted(signal, server.kv.txn(request, callOf(signal)))).succeeded;
  }
}

class GoMutex extends Library {
  async take(via: Via): Promise<void> {
    const { more } = await this.enter(via, "", [{ request_range: firstCreated(`${this.name}/`) }]);
    if (more[0]?.response_range?.kvs[0]?.create_revision === this.token) return;
    await this.waitForKeysBefore(via, this.token);
    const { kvs } = await untilAborted(via.signal, via.server.kv.range(get(this.key), callOf(via.signal)));
    if (kvs.length === 0) throw new EtcdError(status.UNKNOWN, "mutex: session is expired");
  }

  release({ server, signal }: Via): Promise<unknown> {
    return server.kv.deleteRange(remove(this.key), callOf(signal));
  }
}

class GoElection extends Library {
  async take(via: Via, value: string): Promise<void> {
    const { adopted, revision } = await this.enter(via, value);
    if (adopted && latin1(adopted.value ?? bytesOf("")) !== value) await this.proclaim(via, value);
    await this.waitForKeysBefore(via, this.waitsBelow(revision));
  }

  override async proclaim(via: Via, value: string): Promise<void> {
    if (await this.ifOwn(via, { request_put: put(this.key, value, this.lease) })) return;
    throw new EtcdError(status.UNKNOWN, "election: not leader");
  }

  release(via: Via): Promise<unknown> {
    return this.ifOwn(via, { request_delete_range: remove(this.key) });
  }

  protected waitsBelow(_enteredAt: number): number {
    return this.token;
  }
}

class NodeElection extends GoElection {
  override get key(): string {
    return `${this.name}/${this.lease.toString(10)}`;
  }

  override release({ server, signal }: Via): Promise<unknown> {
    return server.leases.leaseRevoke({ ID: this.lease }, callOf(signal));
  }

  protected override waitsBelow(enteredAt: number): number {
    return enteredAt;
  }
}

export const CONTENDERS: Readonly<Record<Style, new (name: string, lease: Long, ledger: Ledger) => Contender>> = {
  Lock: ServiceLock,
  Campaign: ServiceElection,
  "Go's Mutex": GoMutex,
  "Go's Election": GoElection,
  "Node's election": NodeElection,
};
