/** Connects the backup (apps/backup/) to the cluster that a command has chosen, and follows its views. */

import { askerOf } from "../../admin/members/admin-port.ts";
import type { Asker } from "../../admin/members/network.ts";
import { askReplicas, type StatusAnswer } from "../../admin/members/replica-status.ts";
import { AdminClient, type Saved, type SaveOptions, saveSnapshot } from "../../apps/backup/index.ts";
import { storedViews, type ViewStore } from "../../client/connections/view-follower.ts";
import { type ClusterChoice, viewStoreOf } from "../../client/files/known-cluster.ts";
import { hex } from "../../protocol/base/bytes.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { reachedMembers } from "../../protocol/membership/address-list.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { encodeChain, type ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { followViews, orders } from "../cluster/follow.ts";
import { DEFAULT_TIMEOUT_MS, type Globals } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";

const REQUEST_MS = 2 * DEFAULT_TIMEOUT_MS;
const STATUS_MS = 2_000;

export interface SnapshotClusterOptions {
  readonly io: Io;
  readonly globals: Globals;
  readonly choice: ClusterChoice;
  readonly identity: Identity;
  /** The views to start from. */
  readonly chain: ViewChain;
}

interface Known {
  readonly chain: ViewChain;
  /** With their current addresses. */
  readonly members: readonly Member[];
}

export class SnapshotCluster {
  known: Known;
  readonly #options: SnapshotClusterOptions;
  readonly #views: ViewStore;
  readonly #asker: Asker;

  private constructor(options: SnapshotClusterOptions) {
    const { choice, identity, chain } = options;
    this.#options = options;
    this.#views = rememberedViews(choice, chain);
    this.#asker = askerOf(choice.file.clusterId, identity);
    this.known = { chain, members: chain.newest.members };
  }

  static async open(options: SnapshotClusterOptions): Promise<SnapshotCluster> {
    const cluster = new SnapshotCluster(options);
    await cluster.#load();
    return cluster;
  }

  async #load(): Promise<void> {
    const stored = await storedViews(crypto, clusterOf(crypto, this.#options.choice.file).view, this.#views);
    this.known = { chain: stored.chain, members: reachedMembers(stored) };
  }

  async follow(): Promise<ViewChain> {
    const { globals, io, choice } = this.#options;
    await followViews(globals, io, choice, this.#views);
    await this.#load();
    return this.known.chain;
  }

  /** Orders a request that changes no key, and learns new views and addresses. False if that fails. */
  async order(): Promise<boolean> {
    const { globals, io, choice } = this.#options;
    const ordered = await orders({ ...globals, timeout: DEFAULT_TIMEOUT_MS }, io, choice, this.#views);
    // If many known members have left, ordering fails. Fetch the new view from any remaining member instead.
    await (ordered ? this.#load() : this.follow());
    return ordered;
  }

  client(timeoutMsMin: number = 0): AdminClient {
    const timeoutMs = Math.max(REQUEST_MS, timeoutMsMin);
    return new AdminClient({ ...this.#asker, timeoutMs, members: () => this.known.members });
  }

  save(options: Pick<SaveOptions, "path" | "fresh" | "waitMs" | "onPhase" | "onTrouble">): Promise<Saved> {
    const { choice } = this.#options;
    return saveSnapshot({
      ...options,
      crypto,
      clusterFile: choice.file,
      chain: this.known.chain,
      client: this.client(),
      orderBatch: () => this.order(),
      follow: () => this.follow(),
      askStatus: () => this.#askStatus(),
    });
  }

  #askStatus(): Promise<StatusAnswer[]> {
    const { chain, members } = this.known;
    const listed = members.map((member) => ({ ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) }));
    return askReplicas({ ...this.#options.choice.file, f: chain.newest.f, members: listed }, STATUS_MS, this.#asker);
  }
}

/** Updates go to the files beside the cluster file, and are also kept in memory, because those may be read-only. */
function rememberedViews(choice: ClusterChoice, first: ViewChain): ViewStore {
  const files = viewStoreOf(choice);
  let views = encodeChain(first);
  let addresses: Uint8Array | null = null;
  return {
    load: () => views,
    loadAddresses: () => addresses ?? files.loadAddresses?.() ?? null,
    save(bytes) {
      views = bytes;
      return files.save(bytes);
    },
    saveAddresses(bytes) {
      addresses = bytes;
      return files.saveAddresses?.(bytes);
    },
  };
}
