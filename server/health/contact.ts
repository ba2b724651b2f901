/**
 * The alarm CUT_OFF: a running member takes no part in ordering, because messages do not reach it. The others keep
 * their leader, so nothing else would show that the cluster tolerates one fewer fault.
 *
 * An *outage* lasts while either of these holds:
 * 1. So many members have fallen silent on open links that the rest are no quorum. A member that stops or crashes
 *    closes its links.
 * 2. The leader is not heard, and the others keep deciding. A dead leader of an idle cluster is no outage of its
 *    followers.
 *
 * Time is counted in checks, two a second, which ignores suspensions of this process.
 */
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Stage } from "./host-view.ts";

/** A member counts as silent after 2 s without a message. Even an idle member sends a STATUS every 500 ms. */
const SILENT_TICKS = 4;
/** A single outage raises the alarm after this many checks. */
const OUTAGE_TICKS = 6;
/**
 * An outage this soon after another means that the link flaps. It raises the alarm at once, and for this long after its
 * end.
 */
const FLAPPING_TICKS = 30;

export interface Surroundings {
  readonly view: Pick<View, "n" | "quorum" | "rotation">;
  /** The other members. */
  readonly peers: readonly { readonly id: ReplicaId; readonly connected: boolean }[];
  readonly leader: ReplicaId;
  /** The highest instance that W other members claim to have decided. */
  readonly decided: number;
}

/** Null while no vote is expected of this replica, or another state says why it gives none. */
export function surroundingsIn(stage: Stage, self: ReplicaId): Surroundings | null {
  if (stage.type !== "replica") return null;
  const { replica, executor, links } = stage;
  const { core } = replica;
  if (!replica.readiness.member || replica.readiness.draining || replica.space.diskFull || !core.state.heard)
    return null;
  const { view } = executor;
  const connected = links.connected();
  const peers = view.members.flatMap(({ id }) => (id === self ? [] : { id, connected: connected.includes(id) }));
  const claims = peers.map(({ id }) => core.statusOf(id)?.decided ?? 0).sort((a, b) => b - a);
  return { view, peers, leader: core.leader, decided: claims[view.weakQuorum - 1] ?? 0 };
}

interface Peer {
  heardTick: number;
  /** True if it fell silent while its link was open, and has not been heard since. */
  lost: boolean;
}

export class Contact {
  readonly #logger: DriverLogger;
  readonly #peers = new Map<ReplicaId, Peer>();
  #ticks = 0;
  #decided = { instance: 0, tick: 0 };
  #leader = { id: -1, tick: 0 };
  #outage: { readonly firstTick: number; readonly isRepeat: boolean; lastTick: number } | null = null;
  #alarm: Alarm | null = null;

  constructor(logger: DriverLogger) {
    this.#logger = logger;
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  heard(from: ReplicaId): void {
    const peer = this.#peers.get(from);
    if (!peer) return;
    peer.heardTick = this.#ticks;
    peer.lost = false;
  }

  check(at: Surroundings | null, wallMs: number): void {
    const tick = ++this.#ticks;
    if (!at) this.#peers.clear();
    const cause = at && this.#cause(at);
    if (!at || tick - (this.#outage?.lastTick ?? tick) > FLAPPING_TICKS) this.#outage = null;
    if (cause && this.#outage?.lastTick === tick - 1) this.#outage.lastTick = tick;
    else if (cause) this.#outage = { firstTick: tick, lastTick: tick, isRepeat: this.#outage !== null };
    const outage = this.#outage;
    if (!outage || !(outage.isRepeat || (cause && tick - outage.firstTick >= OUTAGE_TICKS))) {
      if (this.#alarm) this.#logger.info({}, "CUT_OFF alarm cleared");
      this.#alarm = null;
    } else if (!this.#alarm) {
      const how = outage.isRepeat ? "keeps losing contact with" : "has lost contact with";
      const detail = `this replica ${how} ${cause}, so it does not take part in ordering`;
      this.#alarm = { code: "CUT_OFF", detail, sinceMs: wallMs };
      this.#logger.warn({ code: "CUT_OFF" }, detail);
    }
  }

  /** Whom this replica does not hear, or null if there is no outage. */
  #cause({ view, peers, leader, decided }: Surroundings): string | null {
    const tick = this.#ticks;
    if (decided > this.#decided.instance) this.#decided = { instance: decided, tick };
    if (leader !== this.#leader.id) this.#leader = { id: leader, tick };
    const lost = peers.filter(({ id, connected }) => this.#isLost(id, connected)).map(({ id }) => id);
    if (view.n - lost.length < view.quorum) return `${lost.length > 1 ? "replicas" : "replica"} ${lost.join(", ")}`;
    const heardTick = this.#peers.get(leader)?.heardTick;
    // A replica that misses one rotating leader still votes under the others.
    if (heardTick === undefined || view.rotation > 0) return null;
    const sinceTick = Math.max(Math.max(heardTick, this.#leader.tick) + SILENT_TICKS, tick - FLAPPING_TICKS);
    return this.#decided.tick > sinceTick ? `the leader, replica ${leader}` : null;
  }

  #isLost(id: ReplicaId, connected: boolean): boolean {
    const peer = this.#peers.get(id) ?? { heardTick: this.#ticks, lost: false };
    this.#peers.set(id, peer);
    peer.lost ||= connected && this.#ticks - peer.heardTick > SILENT_TICKS;
    return peer.lost;
  }
}
