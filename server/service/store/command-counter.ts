/**
 * Counts the work of clients' commands, from level 13 on (docs/internals/store.md, "A service around the store"). Such
 * a service may call the store on some replicas only, for example to fill a cache.
 *
 * Invariants
 * 1. `work` depends only on the client's command, the batch and the state. A service around the store gets the command
 *    only after the store has rehearsed it, and none of its calls changes `work`.
 * 2. Its calls use up no shared limit, except for one *translation*: another command of the type that the client sent.
 *    Without that, a service that prefixes keys would let one request do unbounded work.
 */
import { sameBytes } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { StoreCommand } from "../../../protocol/store/store-commands.ts";
import type { CommandCounter, ExecutionContext, Service } from "../contract.ts";
import type { MeterUse, WorkMeter } from "./work.ts";

export interface Rehearsal {
  /** Null if the bytes are no command of the store. */
  readonly type: StoreCommand["type"] | null;
  /** The result, if the request or the batch has no room for the command. */
  readonly busy: Uint8Array | null;
}

interface CountedStore {
  readonly meter: WorkMeter;
  readonly level: () => number;
  /** A service with this very method is the store itself. */
  readonly execute: Service["execute"];
  rehearse(command: Uint8Array, context: ExecutionContext): Rehearsal;
}

export class StoreCounter implements CommandCounter {
  readonly #store: CountedStore;
  work: number | null = null;
  /** False for a store that the library cannot reach, and which so cannot tell a client's command from others. */
  #isAttached = false;
  /** The library is calling the store itself. */
  #isDirect = false;
  /** The client's command, until the service has passed it on or translated it. */
  #given: { readonly bytes: Uint8Array; readonly type: Rehearsal["type"] } | null = null;

  constructor(store: CountedStore) {
    this.#store = store;
  }

  attach(): void {
    this.#isAttached = true;
  }

  beginBatch(): void {
    this.#store.meter.beginBatch();
  }

  execute(service: Pick<Service, "execute">, bytes: Uint8Array, context: ExecutionContext): Uint8Array {
    const { meter, level, execute } = this.#store;
    this.work = null;
    // A store that was not given the cluster's level meters every call alike.
    if (level() < SINCE.countedCommands) return service.execute(bytes, context);
    if (service.execute === execute) {
      this.#isDirect = true;
      const result = service.execute(bytes, context);
      this.#isDirect = false;
      this.work = meter.commandWork;
      return result;
    }
    const { type, busy } = this.#store.rehearse(bytes, context);
    if (type !== null) this.work = meter.commandWork;
    if (busy) return busy;
    this.#given = { bytes, type };
    const result = service.execute(bytes, context);
    this.#given = null;
    return result;
  }

  /** How to meter this call of the store's `execute`. */
  useOf(bytes: Uint8Array, command: StoreCommand | null): MeterUse {
    if (this.#isDirect || !this.#isAttached || this.#store.level() < SINCE.countedCommands) return "shared";
    const given = this.#given;
    if (given === null || given.type !== command?.type) return "alone";
    this.#given = null;
    return sameBytes(bytes, given.bytes) ? "alone" : "shared";
  }
}
