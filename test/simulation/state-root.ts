/**
 * A digest of the replicated state after an instance, kept up entry by entry so that it costs nothing to ask after
 * every one: all entries of the service, and what the client table said about each request of the batch.
 */

import { bytesOf, concat, type Digest, utf8 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import type {
  AccessRules,
  CommandCounter,
  ExecutionContext,
  NamedEntries,
  OrderedBatch,
  Resource,
  Service,
  ServiceState,
} from "../../server/service/contract.ts";
import { KvService } from "../../server/service/kv-service.ts";
import type { PartyClients, SharedStore } from "../../server/service/rights/party-contract.ts";
import type { OrderedReply } from "../../server/service/screening.ts";
import { SERVICE_SPACE } from "../../server/service/state.ts";
import type { ChangeListener, ServiceIndex, StoreHistory } from "../../server/service/store/contract.ts";
import type { ChangedBy, RequestBounds } from "../../server/service/store-extension.ts";
import { fastCrypto } from "./fast-crypto.ts";

/** So few that most restarts find a saved index. */
const INDEX_CHANGES_MIN = 4;

interface Seams {
  readonly wakeMs: () => number | null;
  /** What those who watch see of the history. */
  readonly shown: (history: StoreHistory) => StoreHistory;
  /** Collects the names of all entries of a run, to find those that a start skips. Without it, no index is saved. */
  readonly names?: Set<string> | undefined;
}

/** The key-value service with a sum over the hashes of its entries: the same set of entries, the same sum. */
export class RootedService implements Service {
  readonly #service: KvService;
  readonly #hashes = new Map<string, Digest>();
  readonly #sum = new Uint8Array(32);
  readonly #wakeMs: () => number | null;
  readonly #shown: (history: StoreHistory) => StoreHistory;
  readonly #names: Set<string> | undefined;
  readonly #stored: NamedEntries | undefined;

  constructor(state: ServiceState, level: () => number, seams: Seams) {
    this.#wakeMs = seams.wakeMs;
    this.#shown = seams.shown;
    this.#names = seams.names;
    this.#stored = state.named;
    const watched = (entries: NamedEntries, space: string): NamedEntries => ({
      get: (key) => entries.get(key),
      set: (key, value) => {
        this.#changed(space + key, value);
        entries.set(key, value);
      },
      delete: (key) => {
        this.#changed(space + key, null);
        entries.delete(key);
      },
    });
    const rooted: ServiceState = {
      // Like the plain store, this service gets no copies, so that the simulator notices bytes that are reused too
      // early.
      adopt: (counter) => state.adopt?.(counter, this),
      get isStoreAlone() {
        return state.isStoreAlone;
      },
      ...watched(state, SERVICE_SPACE),
      named: state.named && watched(state.named, ""),
    };
    this.#service = new KvService(rooted, level);
  }

  get root(): Uint8Array {
    return this.#sum;
  }

  get accessRules(): AccessRules {
    return this.#service.accessRules;
  }

  get requestBounds(): RequestBounds {
    return this.#service.requestBounds;
  }

  /** This class caches nothing, so the store is counted as in a real replica, unless another service wraps this one. */
  get commandCounter(): CommandCounter {
    const counter = this.#service.commandCounter;
    return {
      attach: () => counter.attach(),
      beginBatch: () => counter.beginBatch(),
      execute: (service, command, context) =>
        counter.execute(service === this ? this.#service : service, command, context),
      get work() {
        return counter.work;
      },
    };
  }

  get queryChangedBy(): ChangedBy | undefined {
    return this.#service.queryChangedBy;
  }

  get wakeMs(): number | null {
    return this.#wakeMs() ?? this.#service.wakeMs;
  }

  get queryCost(): number {
    return this.#service.queryCost;
  }

  get executionCost(): number {
    return this.#service.executionCost;
  }

  get revision(): number {
    return this.#service.revision;
  }

  get history(): StoreHistory | undefined {
    const service: Service = this.#service;
    return service.history && this.#shown(service.history);
  }

  get savedIndex(): ServiceIndex | undefined {
    const index = this.#service.savedIndex;
    const names = this.#names;
    if (!index || !names) return undefined;
    return {
      restore: (name, part) => index.restore(name, part),
      restored: (instance) => {
        const skipped = index.restored(instance);
        for (const name of names) {
          if (name >= skipped.from && name < skipped.to) this.#changed(name, this.#stored?.get(name) ?? null);
        }
        return skipped;
      },
      discard: (parts) => index.discard(parts),
      update: (at) => index.update({ ...at, changesMin: INDEX_CHANGES_MIN }),
    };
  }

  joinParties(parties: PartyClients): SharedStore {
    return this.#service.joinParties(parties);
  }

  load(key: string, value: Uint8Array): void {
    this.#changed(SERVICE_SPACE + key, value);
    this.#service.load(key, value);
  }

  loadNamed(name: string, value: Uint8Array): void {
    this.#changed(name, value);
    this.#service.loadNamed(name, value);
  }

  listen(listener: ChangeListener): void {
    this.#service.listen(listener);
  }

  retain(retention: Retention): void {
    this.#service.retain(retention);
  }

  beginBatch(batch: OrderedBatch): void {
    this.#service.beginBatch(batch);
  }

  endBatch(): void {
    this.#service.endBatch();
  }

  execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    return this.#service.execute(command, context);
  }

  query(command: Uint8Array): Uint8Array | null {
    return this.#service.query(command);
  }

  grows(command: Uint8Array, resource?: Resource): boolean {
    return this.#service.grows(command, resource);
  }

  onClientsRevoked(clients: ReadonlySet<Digest>): void {
    this.#service.onClientsRevoked(clients);
  }

  #changed(key: string, value: Uint8Array | null): void {
    const before = this.#hashes.get(key);
    if (before) this.#mix(before);
    if (value === null) {
      this.#hashes.delete(key);
      return;
    }
    const hash = fastCrypto.sha256(concat([utf8(`${key.length} ${key} `), value]));
    this.#hashes.set(key, hash);
    this.#names?.add(key);
    this.#mix(hash);
  }

  #mix(hash: Digest): void {
    for (let at = 0; at < 32; at++) this.#sum[at] = (this.#sum[at] as number) ^ hash.charCodeAt(at);
  }
}

export function rootOf(
  crypto: Crypto,
  state: { readonly digest: Digest; readonly entries: Uint8Array; readonly replies: readonly OrderedReply[] },
): Digest {
  const parts = [bytesOf(state.digest), state.entries];
  for (const { status, instance, resultDigest } of state.replies)
    parts.push(utf8(`${status} ${instance}`), bytesOf(resultDigest));
  return crypto.sha256(concat(parts));
}
