/**
 * The alarm DUPLICATE_REPLICA. A new connection of a member replaces its open one, so two processes with the same key
 * keep displacing each other. Only the holder of a key can open such a connection, so no member can frame another.
 */
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";

/** The number of replaced connections that raises the alarm. A restart or a broken connection causes only one. */
const REPLACEMENTS_MIN = 8;
const WINDOW_MS = 20_000;
const HOSTS_SHOWN = 2;
const REPLICAS_SHOWN = 3;

interface Replacement {
  readonly atMs: number;
  readonly host: string;
}

export class DuplicateReplicas {
  readonly #self: ReplicaId;
  readonly #logger: DriverLogger;
  /** The last `REPLACEMENTS_MIN` replacements for each peer. */
  readonly #recent = new Map<ReplicaId, readonly Replacement[]>();
  #sinceMs: number | null = null;

  constructor(self: ReplicaId, logger: DriverLogger) {
    this.#self = self;
    this.#logger = logger;
  }

  get alarm(): Alarm | null {
    const peers = [...this.#recent.keys()].filter((peer) => this.#isDuplicate(peer));
    if (peers.length === 0) {
      this.#sinceMs = null;
      return null;
    }
    this.#sinceMs ??= Date.now();
    return { code: "DUPLICATE_REPLICA", detail: this.#text(peers), sinceMs: this.#sinceMs };
  }

  replaced(peer: ReplicaId, host: string): void {
    const wasKnown = this.#isDuplicate(peer);
    const recent = [...(this.#recent.get(peer) ?? []), { atMs: performance.now(), host }];
    this.#recent.set(peer, recent.slice(-REPLACEMENTS_MIN));
    if (wasKnown || !this.#isDuplicate(peer)) return;
    if (this.alarm) this.#logger.error({ code: "DUPLICATE_REPLICA", peer }, this.#text([peer]));
  }

  #isDuplicate(peer: ReplicaId): boolean {
    const oldest = this.#recent.get(peer)?.at(-REPLACEMENTS_MIN);
    return oldest !== undefined && performance.now() - oldest.atMs < WINDOW_MS;
  }

  #text(peers: readonly ReplicaId[]): string {
    const seen = peers.slice(0, REPLICAS_SHOWN).map((peer) => {
      const hosts = [...new Set(this.#recent.get(peer)?.map(({ host }) => host))].slice(0, HOSTS_SHOWN);
      return `replica ${peer} (from ${hosts.join(" and ")})`;
    });
    const what = `connections with the key of ${seen.join(", ")} keep replacing each other, as seen by replica ${this.#self}`;
    const todo =
      "stop the duplicate, not the process at the member's configured address; if there is none, check the network between the two replicas";
    return `${what}: probably two processes use that key, as after a machine was cloned; ${todo}`;
  }
}
