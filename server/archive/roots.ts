/**
 * Compares the roots of the replica's states with the signed roots of the other members (protocol section 6). Any
 * difference raises an alarm. The replica repairs its own state only if a quorum of others agrees on another root, so f
 * faulty replicas cannot cause a repair.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { ROOTS_KEPT } from "../../protocol/base/limits.ts";
import { rootStatement } from "../../protocol/ordering/image.ts";
import type { SignedRoot } from "../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Alarm, StateConfirmation } from "../../protocol/status.ts";
import type { Verifier } from "../ports/verifier.ts";

/** The maximum number of concurrent signature checks per member. */
const CHECKING_MAX = 2 * ROOTS_KEPT;

export interface RootsPort {
  wallMs(): number;
  misbehaved(replica: ReplicaId, code: string): void;
  /** Called once per member and instance. */
  mismatch(replica: ReplicaId, instance: number): void;
  /** Called at most once, when a quorum of other members agrees on a root that differs from ours. */
  repair(evidence: { instance: number; replicas: readonly ReplicaId[] }): void;
}

/** Roots by instance. The first root for an instance counts, and the lowest instance is evicted. */
type Kept = Map<number, Digest>;

export class Roots {
  readonly #view: View;
  readonly #self: ReplicaId;
  readonly #verifier: Verifier;
  readonly #port: RootsPort;
  readonly #ours: Kept = new Map();
  readonly #theirs = new Map<ReplicaId, Kept>();
  readonly #checking = new Map<ReplicaId, Set<string>>();
  /** By instance: when a difference was noticed, and which members differ. */
  readonly #mismatched = new Map<number, { readonly sinceMs: number; readonly replicas: Set<ReplicaId> }>();
  /** When this process computed each of `#ours`. A stored root says nothing about the state that is on disk now. */
  readonly #computedMs = new Map<number, number>();
  #repairing = false;
  /** The newest root of this process that a quorum, including this replica, has in common. */
  confirmed: StateConfirmation | null = null;

  constructor(parts: { view: View; self: ReplicaId; verifier: Verifier; port: RootsPort }) {
    this.#view = parts.view;
    this.#self = parts.self;
    this.#verifier = parts.verifier;
    this.#port = parts.port;
  }

  ours({ instance, root }: { readonly instance: number; readonly root: Digest }): void {
    if (keep(this.#ours, instance, root)) this.#compare(instance);
  }

  /**
   * Like `ours`, for a root that was just computed. It replaces a stored one, because the disk may have changed since.
   */
  computed(root: { readonly instance: number; readonly root: Digest }): void {
    this.#ours.delete(root.instance);
    this.#computedMs.set(root.instance, this.#port.wallMs());
    this.ours(root);
    for (const instance of this.#computedMs.keys()) if (!this.#ours.has(instance)) this.#computedMs.delete(instance);
  }

  /** A root counts only after its signature is verified. `view` is the view in which the member signed. */
  received(from: ReplicaId, view: number, { instance, root, signature }: SignedRoot): void {
    const member = memberOf(this.#view, from);
    if (!member || from === this.#self || view !== this.#view.id) return;
    const kept = this.#theirs.getOrInsertComputed(from, () => new Map());
    if (!hasRoom(kept, instance)) return;
    const checking = this.#checking.getOrInsertComputed(from, () => new Set());
    const name = `${instance}/${root}`;
    if (checking.has(name) || checking.size >= CHECKING_MAX) return;
    checking.add(name);
    const statement = rootStatement(this.#view.cluster, { view, instance, root });
    this.#verifier([{ publicKey: member.signKey, statement, signature }], ([valid]) => {
      checking.delete(name);
      if (!valid) this.#port.misbehaved(from, "ROOT_SIGNATURE");
      else if (keep(kept, instance, root)) this.#compare(instance);
    });
  }

  rootOf(replica: ReplicaId, instance: number): Digest | null {
    return this.#theirs.get(replica)?.get(instance) ?? null;
  }

  alarms(): Alarm[] {
    const alarms = new Map<string, Alarm>();
    for (const [instance, { sinceMs }] of this.#mismatched) {
      const replicas = this.#against(instance).map(([replica]) => replica);
      if (replicas.length === 0) continue;
      const who = `replica${replicas.length > 1 ? "s" : ""} ${replicas.join(", ")}`;
      const verb = replicas.length > 1 ? "have" : "has";
      const detail = `${who} ${verb} a different state than this replica after instance ${instance}`;
      // A member that stays diverged differs again at each timed root.
      alarms.getOrInsert(who, { code: "ROOT_MISMATCH", detail, sinceMs });
    }
    return [...alarms.values()];
  }

  #against(instance: number): [ReplicaId, Digest][] {
    const ours = this.#ours.get(instance);
    if (ours === undefined) return [];
    const against: [ReplicaId, Digest][] = [];
    for (const { id } of this.#view.members) {
      const theirs = this.rootOf(id, instance);
      if (theirs !== null && theirs !== ours) against.push([id, theirs]);
    }
    return against;
  }

  #confirm(instance: number): void {
    const timeMs = this.#computedMs.get(instance);
    if (timeMs === undefined || instance < (this.confirmed?.instance ?? 0)) return;
    const ours = this.#ours.get(instance);
    const equal = this.#view.members.filter(({ id }) => id === this.#self || this.rootOf(id, instance) === ours);
    // W would not do, because f faulty members could echo the root of a diverged replica.
    if (equal.length >= this.#view.quorum) this.confirmed = { instance, timeMs: Math.floor(timeMs) };
  }

  #compare(instance: number): void {
    this.#confirm(instance);
    const against = this.#against(instance);
    if (against.length === 0) return;
    for (const known of this.#mismatched.keys()) {
      if (this.#against(known).length === 0) this.#mismatched.delete(known);
    }
    const noticed = this.#mismatched.getOrInsertComputed(instance, () => ({
      sinceMs: this.#port.wallMs(),
      replicas: new Set(),
    }));
    for (const [replica] of against) {
      if (noticed.replicas.has(replica)) continue;
      noticed.replicas.add(replica);
      this.#port.mismatch(replica, instance);
    }
    this.#judgeOurselves(instance, against);
  }

  #judgeOurselves(instance: number, against: readonly (readonly [ReplicaId, Digest])[]): void {
    if (this.#repairing) return;
    const supporters = new Map<Digest, ReplicaId[]>();
    for (const [replica, root] of against) supporters.getOrInsert(root, []).push(replica);
    for (const replicas of supporters.values()) {
      if (replicas.length < this.#view.quorum) continue;
      this.#repairing = true;
      this.#port.repair({ instance, replicas });
      return;
    }
  }
}

function hasRoom(kept: Kept, instance: number): boolean {
  if (kept.has(instance)) return false;
  return kept.size < ROOTS_KEPT || instance > Math.min(...kept.keys());
}

function keep(kept: Kept, instance: number, root: Digest): boolean {
  if (!hasRoom(kept, instance)) return false;
  kept.set(instance, root);
  if (kept.size > ROOTS_KEPT) kept.delete(Math.min(...kept.keys()));
  return true;
}
