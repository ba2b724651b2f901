/**
 * Services that keep their whole state in memory. After each batch that may have changed it, the snapshot is cut into
 * chunks, and the changed chunks are written as entries. So a checkpoint holds exactly the snapshot after its instance
 * (decision 024). This suits states of up to some MiB; a larger service should write its own entries.
 *
 * Entries: the key "" has the length of the snapshot (u53). The key of a chunk is its number (4 bytes, big-endian).
 */
import { concat, type Digest, sameBytes } from "../../protocol/base/bytes.ts";
import { Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { readWhole, Writer } from "../../protocol/base/layout.ts";
import { LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import type {
  AccessRules,
  ExecutionContext,
  OrderedBatch,
  Resource,
  Service,
  ServiceFactory,
  ServiceState,
} from "./contract.ts";
import type { StoreHistory } from "./store/contract.ts";

const LENGTH_KEY = "";
const CHUNK_BYTES = 16 * 1024;

/** A service that keeps its state in memory, for `snapshotted`. This is suitable for states up to some MiB. */
export interface SnapshottedService extends Omit<Service, "load"> {
  /** The whole state. After the same batches, every replica must return the same bytes. */
  snapshot(): Uint8Array;
  /**
   * Restores the state from a snapshot. Called at most once, before any other function. @throws Malformed if the bytes
   * are not a snapshot
   */
  install(snapshot: Uint8Array): void;
}

/** Makes a service factory for `Replica.start` from a function that creates a service with `snapshot` and `install`. */
export function snapshotted(create: () => SnapshottedService): ServiceFactory {
  return (state, level = () => LEVEL_NEWEST) => new SnapshotKeeper(state, create(), level);
}

class SnapshotKeeper implements Service {
  readonly #state: ServiceState;
  readonly #service: SnapshottedService;
  readonly #level: () => number;
  #stored: Uint8Array = new Uint8Array(0);
  /** False until a snapshot is stored. Until then, a restart gives the service its initial state. */
  #hasEntries = false;
  /** Set if `#stored` may share memory with the service, and so may differ from the entries. */
  #shared = false;
  /** The length and chunks of the snapshot being loaded; otherwise 0 and empty. */
  #length = 0;
  #loaded: Uint8Array[] = [];
  /** The batch may have changed the service's state. */
  #touched = false;

  constructor(state: ServiceState, service: SnapshottedService, level: () => number) {
    this.#level = level;
    this.#state = state;
    this.#service = service;
  }

  get revision(): number | undefined {
    return this.#service.revision;
  }

  get history(): StoreHistory | undefined {
    return this.#service.history;
  }

  get accessRules(): AccessRules | undefined {
    return this.#service.accessRules;
  }

  load(key: string, value: Uint8Array): void {
    if (key === LENGTH_KEY) {
      this.#length = readWhole(value, (reader) => reader.u53());
      this.#hasEntries = true;
    } else {
      const left = this.#length - this.#loaded.length * CHUNK_BYTES;
      const fits = left > 0 && value.length === Math.min(left, CHUNK_BYTES);
      if (!fits || key !== chunkKey(this.#loaded.length)) throw new Malformed("SNAPSHOT_CHUNK");
      // `value` is valid only during this call.
      this.#loaded.push(new Uint8Array(value));
    }
    if (this.#length > this.#loaded.length * CHUNK_BYTES) return;
    this.#stored = concat(this.#loaded);
    this.#length = 0;
    this.#loaded = [];
    this.#service.install(new Uint8Array(this.#stored));
  }

  beginBatch(batch: OrderedBatch): void {
    this.#requireWhole();
    this.#touched = this.#service.beginBatch !== undefined;
    this.#service.beginBatch?.(batch);
  }

  execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    this.#touched = true;
    return this.#service.execute(command, context);
  }

  onClientsRevoked(clients: ReadonlySet<Digest>): void {
    if (this.#level() < SINCE.snapshottedRevocations || !this.#service.onClientsRevoked) return;
    this.#touched = true;
    this.#service.onClientsRevoked(clients);
  }

  endBatch(): void {
    this.#service.endBatch?.();
    if (this.#touched || this.#service.endBatch || this.#lacksEntries) this.#store(this.#service.snapshot());
  }

  query(command: Uint8Array): Uint8Array | null {
    this.#requireWhole();
    return this.#service.query(command);
  }

  get queryCost(): number | undefined {
    return this.#service.queryCost;
  }

  get executionCost(): number | undefined {
    return this.#service.executionCost;
  }

  grows(command: Uint8Array, resource?: Resource): boolean {
    return this.#service.grows?.(command, resource) ?? true;
  }

  get heldBytes(): number | undefined {
    return this.#service.heldBytes;
  }

  get wakeMs(): number | null | undefined {
    return this.#lacksEntries ? 0 : this.#service.wakeMs;
  }

  /**
   * A command at a lower level may have left an empty snapshot, so the first one is stored without waiting for more.
   */
  get #lacksEntries(): boolean {
    return !this.#hasEntries && this.#level() >= SINCE.emptySnapshots;
  }

  /** Missing trailing chunks can be detected only after all entries are loaded. */
  #requireWhole(): void {
    if (this.#length === 0) return;
    const detail = { store: "state", code: "SNAPSHOT_INCOMPLETE" };
    throw new QuorateError("STORAGE_DAMAGED", "the stored state lacks a part of the service's snapshot", detail);
  }

  #store(given: Uint8Array): void {
    // Earlier levels use `slice`, which does not copy a Buffer, and so miss changes that the service makes in place.
    const copies = this.#level() >= SINCE.snapshotCopies;
    const snapshot = copies ? new Uint8Array(given) : given.slice();
    const before = this.#stored;
    const rewrites = copies && this.#shared;
    this.#shared = !copies;
    const storesLength = this.#lacksEntries || snapshot.length !== before.length;
    if (!storesLength && !rewrites && sameBytes(snapshot, before)) return;
    const end = Math.max(snapshot.length, before.length);
    for (let at = 0; at < end; at += CHUNK_BYTES) {
      const chunk = snapshot.subarray(at, at + CHUNK_BYTES);
      if (chunk.length === 0) this.#state.delete(chunkKey(at / CHUNK_BYTES));
      else if (rewrites || !sameBytes(chunk, before.subarray(at, at + CHUNK_BYTES)))
        this.#state.set(chunkKey(at / CHUNK_BYTES), chunk);
    }
    if (storesLength) this.#state.set(LENGTH_KEY, new Writer(8).u53(snapshot.length).finish());
    this.#hasEntries ||= storesLength;
    this.#stored = snapshot;
  }
}

function chunkKey(index: number): string {
  return String.fromCharCode(index >>> 24, (index >>> 16) & 0xff, (index >>> 8) & 0xff, index & 0xff);
}
