/**
 * Every key and lease that the decided log has made, from its creation to its end. The ledger is never behind an answer
 * that a client has got, and knows nothing of the product's definition of a queue.
 */
import { bytesOf, type Digest, hex } from "../../../protocol/base/bytes.ts";
import type { ServiceState } from "../../../server/service/contract.ts";
import { foundingOf } from "../../../server/service/executor-options.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { LEASE_SPACE } from "../../../server/service/store/entries.ts";
import type { RunObserver } from "../checkers/events.ts";
import { type ExecutedChange, Replay } from "../checkers/replay.ts";
import type { World } from "../world.ts";

/** A lease's entry is named by its end and its id (docs/internals/formats.md). */
const LEASE_ENTRY_LENGTH = LEASE_SPACE.length + 16;
const ENDED_PREFIX = LEASE_SPACE + "\0".repeat(8);

/** One grant of a lease id, which is written as 16 hexadecimal digits. A chosen id can be granted again. */
export interface Grant {
  readonly id: string;
  ended: boolean;
}

/** A key from one creation to the next deletion. */
export interface Life {
  readonly key: string;
  readonly createRevision: number;
  /** Null for the end of a lease. */
  readonly creator: Digest | null;
  modRevision: number;
  lease: Grant | null;
  /** The ids of all leases that it has had. */
  readonly leases: Set<string>;
  end: {
    readonly revision: number;
    readonly by: Digest | "its lease" | null;
    /** The client whose command has ended the key with its lease. */
    readonly revoker: Digest | null;
  } | null;
}

export class Ledger {
  /** Oldest first. */
  readonly lives: Life[] = [];
  readonly observer: RunObserver;
  revision = 0;
  onChanged: (life: Life) => void = () => undefined;
  readonly #present = new Map<string, Life>();
  readonly #grants = new Map<string, Grant>();
  readonly #leaseEntries = new Set<string>();
  readonly #deletionWaits = new Map<Life, (() => void)[]>();

  constructor({ crypto, cluster }: Pick<World, "crypto" | "cluster">) {
    const { id, genesis, maxClients } = cluster;
    const replay = new Replay({
      crypto,
      cluster: id,
      genesis,
      maxClients,
      founding: foundingOf(cluster),
      service: (state, level) => new KvService(this.#observed(state), level),
    });
    replay.listen({
      ran: () => this.#updateGrants(),
      batchEnded: () => this.#updateGrants(),
      changed: (change) => this.#changed(change),
    });
    this.observer = { decided: (event) => replay.decided(event) };
  }

  /** The keys that exist, oldest first. */
  under(prefix: string): Life[] {
    return [...this.#present.values()].filter(({ key }) => key.startsWith(prefix));
  }

  present(key: string): Life | undefined {
    return this.#present.get(key);
  }

  /** The latest grant of this id. */
  grantOf(id: string): Grant | undefined {
    return this.#grants.get(id);
  }

  get grants(): Grant[] {
    return [...this.#grants.values()];
  }

  /** Resolves when the key does not have this createRevision. */
  untilDeleted(key: string, createRevision: number): Promise<void> {
    const life = this.#present.get(key);
    if (life?.createRevision !== createRevision) return Promise.resolve();
    return new Promise((resolve) => this.#deletionWaits.set(life, [...(this.#deletionWaits.get(life) ?? []), resolve]));
  }

  /** The history does not show the end of a lease without keys, so this follows the leases' entries. */
  #observed(state: ServiceState): ServiceState {
    const { named } = state;
    if (!named) throw new Error("the replayed state has no named entries");
    const [set, remove] = [named.set.bind(named), named.delete.bind(named)];
    named.set = (name, ...rest) => {
      if (name.startsWith(LEASE_SPACE) && name.length === LEASE_ENTRY_LENGTH) this.#leaseEntries.add(name);
      return set(name, ...rest);
    };
    named.delete = (name, ...rest) => {
      this.#leaseEntries.delete(name);
      return remove(name, ...rest);
    };
    return state;
  }

  #updateGrants(): void {
    const running = [...this.#leaseEntries].filter((name) => !name.startsWith(ENDED_PREFIX));
    const ids = new Set(running.map((name) => hex(bytesOf(name.slice(-8)))));
    for (const grant of this.#grants.values()) grant.ended ||= !ids.has(grant.id);
    for (const id of ids) if (this.#grants.get(id)?.ended !== false) this.#grants.set(id, { id, ended: false });
  }

  #changed({ key, revision, version, by }: ExecutedChange): void {
    if (!by) this.#updateGrants();
    this.revision = revision;
    const client = by?.client ?? null;
    const before = this.#present.get(key);
    if (before && before.createRevision !== version?.createRevision) {
      const isOver = before.lease?.ended === true;
      before.end = { revision, by: isOver ? "its lease" : client, revoker: isOver ? client : null };
      this.#present.delete(key);
      for (const resolve of this.#deletionWaits.get(before) ?? []) resolve();
      this.onChanged(before);
    }
    if (!version) return;
    const life = this.#present.get(key) ?? this.#create(key, version.createRevision, client);
    life.modRevision = revision;
    life.lease = this.#grants.get(hex(bytesOf(version.lease))) ?? null;
    if (life.lease) life.leases.add(life.lease.id);
    this.onChanged(life);
  }

  #create(key: string, createRevision: number, creator: Digest | null): Life {
    const life = { key, createRevision, creator, modRevision: 0, lease: null, leases: new Set<string>(), end: null };
    this.lives.push(life);
    this.#present.set(key, life);
    return life;
  }
}
