/**
 * etcd's services `Cluster`, `Maintenance` and `Auth`, as far as they make sense for an API server. For etcd's clients, the API server is
 * the only member of the cluster. Replicas do not appear, because these clients cannot connect to them.
 */
import { crc32 } from "node:zlib";
import type Long from "long";
import { encodeStoreResult, type StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { Call } from "./calls.ts";
import { authenticationOff, EtcdError, status } from "./errors.ts";
import { ALL_KEYS } from "./key-range.ts";
import type { Header } from "./messages.ts";
import { pageCommand } from "./moment.ts";
import { readRevisionOf } from "./numbers.ts";
import { ALARM, type Reports } from "./reports.ts";
import { as, type Store } from "./store.ts";

/**
 * The version of etcd whose API the API server serves. It must be at least 3.5.8: with lower versions, some clients do not ask for the
 * progress of their watches, because older releases of etcd answer such requests wrongly.
 */
export const ETCD_VERSION = "3.5.21";

interface Answer {
  readonly header: Header;
}

export class ClusterService {
  readonly #store: Store;
  readonly #scheme: "http" | "https";

  constructor(store: Store, scheme: "http" | "https") {
    this.#store = store;
    this.#scheme = scheme;
  }

  /** Returns the API server as the only member. Clients that look for further addresses then stay with this API server. */
  async memberList(_: unknown, { address }: Call) {
    const urls = [`${this.#scheme}://${address}`];
    const member = { ID: this.#store.memberId, name: "quorate", peerURLs: urls, clientURLs: urls };
    // As in etcd, this answer needs no quorum and names no revision.
    return { header: this.#store.header(0), members: [member] };
  }
}

const ACTION = { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 } as const;

export class MaintenanceService {
  readonly #store: Store;
  readonly #reports: Reports;

  constructor(store: Store, reports: Reports) {
    this.#store = store;
    this.#reports = reports;
  }

  /** Asks the cluster, so the answer shows that a quorum of replicas works. */
  async status() {
    const store = this.#store;
    const asked = [store.history(), this.#reports.storeBytes(store.view), this.#reports.alarms(store.view)] as const;
    const [{ revision }, dbSize, alarms] = await Promise.all(asked);
    const errors = alarms.map((alarm) => `memberID:${store.memberId} alarm:${ALARM[alarm]} `);
    const raft = { raftIndex: revision, raftAppliedIndex: revision, raftTerm: store.term };
    // The two sizes are equal, because the store needs no defragmentation.
    const sizes = { dbSize, dbSizeInUse: dbSize };
    return { header: store.header(revision), version: ETCD_VERSION, leader: store.memberId, errors, ...raft, ...sizes };
  }

  /** Returns the alarms of the cluster. An alarm ends when its cause has ended, so a client cannot deactivate it. */
  async alarm({ action, alarm: wanted }: { readonly action: number; readonly alarm: number }) {
    if (action === ACTION.ACTIVATE) {
      throw new EtcdError(status.UNIMPLEMENTED, "replicas raise alarms themselves; see them with: kv status");
    }
    const store = this.#store;
    const raised = action === ACTION.GET ? await this.#reports.alarms(store.view) : [];
    const alarms = raised.filter((alarm) => wanted === 0 || alarm === wanted);
    return { header: await store.newestHeader(), alarms: alarms.map((alarm) => ({ memberID: store.memberId, alarm })) };
  }

  /** Does nothing, because the store needs no defragmentation. etcd sends this answer without a header, too. */
  async defragment(): Promise<object> {
    return {};
  }

  async hash() {
    const { hash, revision } = await this.#hashAt(0);
    return { header: this.#store.header(revision), hash };
  }

  async hashKV(request: { readonly revision: Long }) {
    const asked = readRevisionOf(request.revision);
    this.#store.compaction.requireKept(asked);
    const { hash, revision } = await this.#hashAt(asked);
    const compact_revision = await this.#store.compaction.last();
    return { header: this.#store.header(), hash, compact_revision, hash_revision: revision };
  }

  /** Computes a hash of all entries at a revision. Clusters with the same entries have the same hash. */
  async #hashAt(asked: number): Promise<{ readonly hash: number; readonly revision: number }> {
    const wanted = { limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly: false };
    let hash = 0;
    let revision = asked;
    for (let from: Uint8Array | null = ALL_KEYS.from; from !== null; ) {
      const command = pageCommand({ ...wanted, bounds: { from, to: null } }, revision);
      const page: StoreResultOf<"pageAt"> = as("pageAt", await this.#store.read(command));
      revision = page.revision;
      for (const entry of page.entries) hash = crc32(encodeStoreResult({ type: "entryAt", revision: 0, entry }), hash);
      from = page.next;
    }
    return { hash, revision };
  }
}

/** etcd's service for users and passwords. The API server has none, because it uses the key of its own client for all programs. */
export class AuthService {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async authStatus(): Promise<Answer & { readonly enabled: boolean; readonly authRevision: number }> {
    return { header: await this.#store.newestHeader(), enabled: false, authRevision: 1 };
  }

  /** The error says that nobody needs a user name and a password. Clients that have sent them then continue without them. */
  async authenticate(): Promise<never> {
    throw authenticationOff();
  }
}
