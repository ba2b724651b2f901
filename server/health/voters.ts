/**
 * Tracks which members take part in ordering (docs/operating/monitoring.md). A replica without a journal, disk space or
 * a leader stays connected, so each member reports twice a second whether it votes (HEALTH). Only health checks use
 * this. A faulty member can lie only about itself.
 */

import { bytesOf } from "../../protocol/base/bytes.ts";
import { Reader } from "../../protocol/base/layout.ts";
import type { MessageFor } from "../../protocol/ordering/message-routes.ts";
import { encodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { Links } from "../network/base/contract.ts";
import type { CoreState } from "../replica/core.ts";
import type { Contact } from "./contact.ts";
import type { HostView, Stage } from "./host-view.ts";
import { stateOf } from "./replica-state.ts";
import { RoundTrips } from "./round-trips.ts";

/**
 * A member silent for this many checks is frozen or partitioned. Counting checks, not time, ignores suspensions of this
 * process.
 */
const SILENT_TICKS = 10;
/** A leader change is normal. Ordering is stuck if one takes longer than both this and `STUCK_TIMEOUTS` times T. */
const STUCK_MS = 10_000;
const STUCK_TIMEOUTS = 5;
const OTHER_FILE =
  "other members were started with a different version of cluster.json; kv status shows the differences";

export class Voters {
  readonly roundTrips = new RoundTrips(() => performance.now());
  readonly #contact: Pick<Contact, "alarm">;
  readonly #stuckMs: number;
  readonly #genesis: number;
  /** `differs`: the member was started with another cluster file, so its votes are for another history. */
  readonly #said = new Map<ReplicaId, { readonly votes: boolean; readonly differs: boolean; tick: number }>();
  #alarm: Alarm | null = null;
  #links: Links | null = null;
  #ticks = 0;
  #told = false;
  /** Set while requests or a leader change are pending and nothing is decided. */
  #waiting: { readonly sinceMs: number; readonly decided: number; readonly regency: number } | null = null;
  #stuck = false;

  constructor(
    { requestTimeoutMs, cluster }: { requestTimeoutMs: number; cluster: { readonly genesis: string } },
    contact: Pick<Contact, "alarm">,
  ) {
    this.#contact = contact;
    this.#genesis = new Reader(bytesOf(cluster.genesis)).u32();
    this.#stuckMs = Math.max(STUCK_MS, STUCK_TIMEOUTS * requestTimeoutMs);
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** Any message shows that its sender is alive. */
  heard(from: ReplicaId): void {
    const said = this.#said.get(from);
    if (said) said.tick = this.#ticks;
  }

  receive(from: ReplicaId, message: MessageFor<"health">): void {
    if (message.type === "TIMING") {
      this.#onTiming(from, message);
      return;
    }
    const differs = message.genesis !== this.#genesis;
    this.#said.set(from, { votes: message.votes && !differs, differs, tick: this.#ticks });
  }

  #onTiming(from: ReplicaId, timing: MessageOf<"TIMING">): void {
    if (timing.echo) this.roundTrips.echoed(from, timing.nonce);
    else if (this.#links && this.roundTrips.mayEcho(from)) {
      this.#links.send(from, encodeMessage({ ...timing, echo: true }));
      this.#links.flush();
    }
  }

  votes(peer: ReplicaId, links: Links): boolean {
    if (!links.connected().includes(peer)) return false;
    const said = this.#said.get(peer);
    return said?.votes === true && this.#ticks - said.tick <= SILENT_TICKS;
  }

  /**
   * Why this replica does not vote, or null. It counts as voting only after notifying its peers, when it is safe to
   * stop the next replica.
   */
  hindrance(stage: Stage): string | null {
    return this.#hindrance(stage) ?? (this.#told ? null : "it has only just started");
  }

  check({ stage, views }: Pick<HostView, "stage" | "views">, nowMs: number): void {
    this.#ticks++;
    const others = [...this.#said].filter(([, { differs, tick }]) => differs && this.#ticks - tick <= SILENT_TICKS);
    const isOdd = others.length > 0 && others.length >= views.chain.newest.weakQuorum;
    this.#alarm = isOdd ? (this.#alarm ?? { code: "CLUSTER_MISMATCH", detail: OTHER_FILE, sinceMs: Date.now() }) : null;
    const replica = stage.type === "replica" ? stage.replica : null;
    this.#stuck = this.#isStuck(replica?.core.state ?? null, nowMs);
    const voted = this.#told;
    this.#told = this.#hindrance(stage) === null;
    if (stage.type !== "replica" && stage.type !== "transfer") return;
    const { links } = stage;
    this.#links = links;
    this.roundTrips.keepOnly(links.connected());
    const place = replica?.place() ?? { view: 0, regency: 0 };
    const payload = encodeMessage({ type: "HEALTH", ...place, votes: this.#told, genesis: this.#genesis });
    // Flush only if needed: a HEALTH that repeats that this replica votes can go out with the next STATUS, which saves
    // a wakeup.
    let isUrgent = !voted || !this.#told;
    for (const peer of links.connected()) {
      links.send(peer, payload);
      const nonce = this.roundTrips.probe(peer);
      if (nonce === null) continue;
      links.send(peer, encodeMessage({ type: "TIMING", ...place, nonce, echo: false }));
      isUrgent = true;
    }
    if (isUrgent) links.flush();
  }

  /** A replica that abstains after a crash counts as voting, because it resumes after one decision or leader change. */
  #hindrance(stage: Stage): string | null {
    if (stage.type === "replica") {
      const { halted, space, core } = stage.replica;
      const { draining } = stage.replica.readiness;
      const { heard, forgotten } = core.state;
      if (space.diskStalled) return "its disk is not responding";
      if (forgotten) return "it has lost its journal";
      if (heard && !core.current) return "it has not reached the newest view";
      if (this.#contact.alarm) return "it is cut off from other members";
      if (this.#stuck) return "no leader has been able to commit a batch";
      if (heard && !halted && !draining && !space.diskFull) return null;
    }
    return `its state is "${stateOf(stage)}"`;
  }

  /** A pending request alone does not prove a stall, because the client may have sent it only to this replica. */
  #isStuck(state: CoreState | null, nowMs: number): boolean {
    if (!state || (state.synchronized && state.pendingRequests === 0)) {
      this.#waiting = null;
      return false;
    }
    const { instance: decided } = state.lastDecided;
    if (this.#waiting?.decided !== decided) this.#waiting = { sinceMs: nowMs, decided, regency: state.wantedRegency };
    const { sinceMs, regency } = this.#waiting;
    return nowMs - sinceMs >= this.#stuckMs && (!state.synchronized || state.wantedRegency > regency);
  }
}
