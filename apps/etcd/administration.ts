/**
 * etcd's `Cluster`, `Maintenance` and `Auth` services, where they apply. The API server appears as the
 * only member, because etcd's clients cannot connect to replicas.
 */

import { crc32 } from "node:zlib";
import type Long from "long";
import { encodeStoreResult, type StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { Call } from "./calls.ts";
import { badTransferee, codeOf, EtcdError, status } from "./errors.ts";
import { ALL_KEYS } from "./key-range.ts";
import type { Login, User } from "./login.ts";
import type { Answer } from "./messages.ts";
import { pageCommand } from "./moment.ts";
import { readRevisionOf } from "./numbers.ts";
import { ALARM, type Reports } from "./reports.ts";
import { as, type Store } from "./store.ts";

/**
 * The etcd version reported to clients. kubeadm needs at least 3.5.24, and `RejectOldCluster` in etcd's Go client 3.6.
 */
export const ETCD_VERSION = "3.6.5";
export const CLUSTER_VERSION = "3.6.0";

/** The URLs of the API servers, for a client that has called this one at `address`. */
export type ClientUrls = (address: string) => readonly string[];

export class ClusterService {
  readonly #store: Store;
  readonly #clientUrls: ClientUrls;

  constructor(store: Store, clientUrls: ClientUrls) {
    this.#store = store;
    this.#clientUrls = clientUrls;
  }

  /** All API servers share one member id, so they are one member with several URLs. */
  async memberList(_: unknown, { address }: Call) {
    const urls = this.#clientUrls(address);
    const member = { ID: this.#store.memberId, name: "quorate", peerURLs: urls, clientURLs: urls };
    // As in etcd, this response needs no quorum and has no revision.
    return { header: this.#store.header(0), members: [member] };
  }
}

/** MoveLeader errors that keep their message. None maps to UNAVAILABLE, which etcd clients would retry. */
const MOVE_STATUS: Readonly<Record<string, number>> = {
  REFUSED: status.FAILED_PRECONDITION,
  LEVEL_TOO_LOW: status.FAILED_PRECONDITION,
  SIGNER_FAILED: status.FAILED_PRECONDITION,
  TIMEOUT: status.FAILED_PRECONDITION,
};

const ACTION = { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 } as const;

/** Makes a replica the leader, using administrator keys. */
export type MoveLeader = (replica: number) => Promise<unknown>;

export class MaintenanceService {
  readonly #store: Store;
  readonly #reports: Reports;
  readonly #move: MoveLeader | undefined;
  #moving = false;

  constructor(store: Store, reports: Reports, move: MoveLeader | undefined) {
    this.#store = store;
    this.#move = move;
    this.#reports = reports;
  }

  /** Queries the cluster, so a response shows that a quorum is available. */
  async status() {
    const store = this.#store;
    const asked = [store.history(), this.#reports.storeBytes(store.view), this.#reports.alarms(store.view)] as const;
    const [{ revision }, dbSize, alarms] = await Promise.all(asked);
    const errors = alarms.map((alarm) => `memberID:${store.memberId} alarm:${ALARM[alarm]} `);
    const raft = { raftIndex: revision, raftAppliedIndex: revision, raftTerm: store.term };
    // Both sizes are the same, because the store is never fragmented.
    const sizes = { dbSize, dbSizeInUse: dbSize };
    const versions = { version: ETCD_VERSION, storageVersion: CLUSTER_VERSION, downgradeInfo: { enabled: false } };
    return { header: store.header(revision), ...versions, leader: store.memberId, errors, ...raft, ...sizes };
  }

  /** An alarm clears when its cause is gone; a client cannot deactivate it. */
  async alarm({ action, alarm: wanted }: { readonly action: number; readonly alarm: number }) {
    if (action === ACTION.ACTIVATE) {
      throw new EtcdError(status.UNIMPLEMENTED, "only replicas can raise alarms; list them with: kv status");
    }
    const store = this.#store;
    const raised = action === ACTION.GET ? await this.#reports.alarms(store.view) : [];
    const alarms = raised.filter((alarm) => wanted === 0 || alarm === wanted);
    return { header: await store.newestHeader(), alarms: alarms.map((alarm) => ({ memberID: store.memberId, alarm })) };
  }

  /** The store needs no defragmentation. etcd's response has no header either. */
  async defragment(): Promise<object> {
    return {};
  }

  /**
   * The target is a replica id. Passing the API server's own id is a no-op, because etcd clients already see it as the
   * leader.
   */
  async moveLeader({ targetID }: { readonly targetID: Long }): Promise<object> {
    if (targetID.equals(this.#store.memberId)) return {};
    if (!this.#move) {
      const todo = "start kv etcd with --admin-key, or use: kv leader move";
      throw new EtcdError(status.PERMISSION_DENIED, `only administrators may move the leader; ${todo}`);
    }
    if (targetID.high !== 0 || targetID.low < 0) throw badTransferee();
    if (this.#moving)
      throw new EtcdError(
        status.FAILED_PRECONDITION,
        "another leader move is in progress; try again when it has finished",
      );
    this.#moving = true;
    try {
      await this.#move(targetID.low);
    } catch (error) {
      if (codeOf(error) === "NOT_ADMINISTRATOR") {
        const todo = "restart it with more --admin-key options, or use: kv leader move --propose";
        throw new EtcdError(status.PERMISSION_DENIED, `kv etcd has too few administrator keys; ${todo}`);
      }
      const code = MOVE_STATUS[codeOf(error) ?? ""];
      throw code === undefined ? error : new EtcdError(code, (error as Error).message);
    } finally {
      this.#moving = false;
    }
    return { header: await this.#store.newestHeader() };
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
    this.#store.compaction.requireKept(asked);
    return { header: this.#store.header(), hash, compact_revision, hash_revision: revision };
  }

  /** Clusters with the same entries at a revision have the same hash. */
  async #hashAt(asked: number): Promise<{ readonly hash: number; readonly revision: number }> {
    const wanted = { limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly: false };
    let hash = 0;
    let revision = asked;
    for (let from: Uint8Array | null = ALL_KEYS.from; from !== null;) {
      const command = pageCommand({ ...wanted, bounds: { from, to: null } }, revision);
      const page: StoreResultOf<"pageAt"> = as("pageAt", await this.#store.read(command));
      revision = page.revision;
      for (const entry of page.entries) hash = crc32(encodeStoreResult({ type: "entryAt", revision: 0, entry }), hash);
      from = page.next;
    }
    return { hash, revision };
  }
}

/** There are no roles: all programs that get in act with the API server's own client key. */
export class AuthService {
  readonly #store: Store;
  readonly #login: Login;

  constructor(store: Store, login: Login) {
    this.#store = store;
    this.#login = login;
  }

  /** As in etcd, it needs no token, but refuses an invalid one. */
  async authStatus(
    _: unknown,
    { token }: Call,
  ): Promise<Answer & { readonly enabled: boolean; readonly authRevision: number }> {
    if (token) this.#login.check(token);
    return { header: await this.#store.newestHeader(), enabled: this.#login.isRequired, authRevision: 1 };
  }

  /** Always empty. It asks the cluster, because some clients test their connection with it. */
  async userList(): Promise<Answer> {
    return { header: await this.#store.newestHeader() };
  }

  readonly roleList = this.userList;

  async authenticate(user: User): Promise<Answer & { readonly token: string }> {
    return { header: this.#store.header(), token: this.#login.authenticate(user) };
  }
}
