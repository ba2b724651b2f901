/**
 * Fetches the certified log into an archive (protocol section 12, "Audit").
 *
 * Invariants:
 * 1. A batch is kept only if a certificate proves it and it continues the archive's history digest.
 * 2. Each member has at most one request in flight, and can delay the others only briefly.
 * 3. A gap is recorded only if n-f members report the log truncated, and the others send too little to catch up.
 * 4. Nothing is added after a proven contradiction.
 */
import { setTimeout as pause } from "node:timers/promises";
import { DENIED } from "../../admin/members/admin-port.ts";
import { type ArchiveWriter, OTHER_HISTORY_FILE, type OtherHistory, rivalLink } from "../../apps/audit/index.ts";
import type { AdminClient } from "../../apps/backup/index.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { HISTORY_BATCHES_MAX, HISTORY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decidedBy, type ViewChain } from "../../protocol/membership/view-chain.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { provenBatches, provenPrefix } from "../../server/snapshot/history-proof.ts";
import type { SnapshotSummary } from "../../server/snapshot/verify.ts";
import { CommandExit, EXIT } from "../terminal/exit.ts";
import { Pace, type Progress } from "./pace.ts";

/** Minimum wait for a member before the next one is asked. A late response still counts. */
const MEMBER_WAIT_MS_MIN = 250;
/** After this idle time a no-op is ordered, because only a later batch proves the newest one. */
const QUIET_MS = 60_000;
/** Minimum interval between no-ops that are ordered because something seems wrong. */
const ORDER_SPACING_MS = 2_000;
const ONCE_PAUSE_MS = 100;
/** Interval at which a persistent problem is reported again. */
const REMIND_MS = 600_000;

export interface FollowedCluster extends Pick<AdminClient, "offer" | "history"> {
  known(): { readonly chain: ViewChain; readonly members: readonly Member[] };
  /** Orders a request that changes no key, and learns new views and addresses. False if that fails. */
  order(): Promise<boolean>;
  /** Saves a snapshot that includes everything decided before the call. */
  saveSnapshot(path: string): Promise<SnapshotSummary>;
}

export type FollowEvent =
  | { readonly type: "view"; readonly view: number }
  /** `lostFrom` is the first instance of the gap, or null if the archive begins here. */
  | { readonly type: "snapshot"; readonly instance: number; readonly lostFrom: number | null };

export interface FollowerOptions {
  readonly crypto: Crypto;
  readonly archive: ArchiveWriter;
  readonly cluster: FollowedCluster;
  /** False if the state before instance 1 is unknown, so that the archive must begin with a snapshot. */
  readonly hasFirstState: boolean;
  /** How long to wait for members that might still have the log before recording a gap. */
  readonly graceMs: number;
  readonly onEvent: (event: FollowEvent) => void;
  readonly onTrouble: (text: string) => void;
}

/** A member's latest, unverified response. */
interface Answer {
  readonly member: Member;
  readonly askedMs: number;
  /** The archive's last instance when the member was asked. */
  readonly archived: number;
  readonly tookMs: number;
  readonly offer: Pick<MessageOf<"OFFER">, "view" | "decided" | "logFirst"> | null;
  readonly problem: string | null;
  readonly denied: boolean;
}

interface Arrival extends Answer {
  readonly history: MessageOf<"HISTORY"> | null;
  /** True if the history was requested only for comparison with the archive. */
  readonly compares: boolean;
}

export class Follower {
  readonly #options: FollowerOptions;
  readonly #asked = new Set<number>();
  readonly #arrivals: Arrival[] = [];
  readonly #answers = new Map<number, Answer>();
  readonly #saidMs = new Map<string, number>();
  readonly #pace: Pace;
  #goneSinceMs: number | null = null;

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#pace = new Pace(options.graceMs);
  }

  /**
   * Resolves when the archive has every write that was acknowledged before the call.
   * @throws CommandExit OTHER_HISTORY; QuorateError QUORUM_UNAVAILABLE after `waitMs` without progress, NOT_PERMITTED,
   *   STORAGE_FAILED
   */
  async catchUp(waitMs: number): Promise<void> {
    const { archive, cluster } = this.#options;
    const before = archive.last.instance;
    let untilMs = performance.now() + waitMs;
    let orderedMs: number | null = null;
    let target = Number.POSITIVE_INFINITY;
    for (;;) {
      if (orderedMs === null && (await cluster.order())) orderedMs = performance.now();
      const more = await this.#round();
      if (orderedMs !== null) target = Math.min(target, this.#decidedSince(orderedMs) - 1);
      // Order another no-op: only a new batch proves that the cluster's history still matches the archive.
      if (target <= before) [orderedMs, target] = [null, Number.POSITIVE_INFINITY];
      if (archive.last.instance >= target) return;
      if (more) untilMs = performance.now() + waitMs;
      else if (performance.now() >= untilMs) throw this.#stuck(orderedMs !== null);
      else await pause(ONCE_PAUSE_MS);
    }
  }

  /** Runs until `signal` aborts, retrying after a full disk or an outage. @throws the other errors of `catchUp` */
  async follow(everyMs: number, signal: AbortSignal): Promise<void> {
    const { archive, cluster } = this.#options;
    await cluster.order();
    let activeMs = performance.now();
    let orderedMs = activeMs;
    while (!signal.aborted) {
      const before = archive.last.instance;
      try {
        const more = await this.#round();
        if (archive.last.instance > before) activeMs = performance.now();
        const seemsWrong = this.#seemsWrong();
        const isIdle = !more && performance.now() - activeMs >= (seemsWrong ? ORDER_SPACING_MS : QUIET_MS);
        // Otherwise a former member could keep the follower from learning the new view, by trickling its old log.
        const isOverdue = seemsWrong && performance.now() - orderedMs >= QUIET_MS;
        if (isIdle || isOverdue) {
          if (!(await cluster.order())) this.#say("order", this.#stuck(false).message);
          activeMs = performance.now();
          orderedMs = activeMs;
        }
        if (more) continue;
      } catch (error) {
        const passes = error instanceof QuorateError && ["STORAGE_FAILED", "QUORUM_UNAVAILABLE"].includes(error.code);
        if (!passes) throw error;
        this.#say(error.code, `${error.message}; trying again`);
      }
      await pause(everyMs, undefined, { signal }).catch(() => {});
    }
  }

  /**
   * Asks each member once, so that a slow, faulty one cannot set the pace. True if much of the log probably remains.
   */
  async #round(): Promise<boolean> {
    const { archive, cluster, hasFirstState } = this.#options;
    await this.#takeViews();
    if (!archive.begun && !hasFirstState) return await this.#beginAnew();
    let more = false;
    for (const member of cluster.known().members) {
      if (!this.#asked.has(member.id)) await this.#waitBriefly(this.#ask(member));
      for (let next = this.#arrivals.shift(); next; next = this.#arrivals.shift()) {
        if (await this.#take(next)) more = true;
      }
    }
    if (this.#current().filter(({ denied }) => denied).length >= archive.chain.newest.reachable) throw notPermitted();
    const progress = this.#measureProgress();
    if (this.#pace.isLagging(progress)) {
      const lag = `the archive is ${progress.provable - progress.archived} instances behind the cluster`;
      this.#say("lag", `${lag}; if that grows, check this machine's network and disk, and kv status`);
    }
    const supply = this.#judgeSupply(progress);
    if (supply === "available") return more;
    await this.#beginAnew();
    if (supply === "trickling") this.#pace.backOff();
    return true;
  }

  /** Uses the W-th highest claim, which a correct member has reached. */
  #measureProgress(): Progress {
    const { last, chain } = this.#options.archive;
    const claims = this.#offers().map(({ decided }) => decided);
    const decided = claims.sort((a, b) => b - a)[chain.newest.weakQuorum - 1] ?? 0;
    return { nowMs: performance.now(), archived: last.instance, provable: decided - 1 };
  }

  /** Waits up to twice the typical response time, so that a slow link does not cause duplicate fetches. */
  async #waitBriefly(answer: Promise<void>): Promise<void> {
    const took = this.#current().flatMap(({ offer, tookMs }) => (offer ? [tookMs] : []));
    const usualMs = took.sort((a, b) => b - a)[this.#options.archive.chain.newest.f] ?? 0;
    const waiting = new AbortController();
    const memberWaitMs = Math.max(MEMBER_WAIT_MS_MIN, 2 * usualMs);
    await Promise.race([answer, pause(memberWaitMs, undefined, waiting).catch(() => {})]);
    waiting.abort();
  }

  async #ask(member: Member): Promise<void> {
    const { archive, cluster } = this.#options;
    const askedMs = performance.now();
    const archived = archive.last.instance;
    this.#asked.add(member.id);
    const offered = await cluster.offer(member, 0);
    const { decided = 0, logFirst = 0 } = offered.value ?? {};
    const next = archive.last.instance + 1;
    const from = this.#isBehind() ? Math.min(next, decided - 1) : next;
    const hasIt = logFirst > 0 && logFirst <= from && from < decided;
    const told = hasIt ? await cluster.history(member, { from, to: from + HISTORY_BATCHES_MAX - 1 }) : null;
    const history = told?.value ?? null;
    const isOther = history !== null && history.from !== from;
    this.#arrivals.push({
      ...{ member, askedMs, tookMs: performance.now() - askedMs, offer: offered.value, compares: from < next },
      archived,
      history: isOther ? null : history,
      problem: isOther ? "sent instances that were not requested" : (told ?? offered).problem,
      denied: offered.value === null && offered.status === DENIED,
    });
  }

  /** Returns true if the archive grew substantially. */
  async #take({ history, compares, ...answer }: Arrival): Promise<boolean> {
    const { crypto, archive } = this.#options;
    const { id } = answer.member;
    this.#asked.delete(id);
    this.#answers.set(id, answer);
    if (answer.problem !== null) this.#say(`replica ${id}`, `replica ${id} ${answer.problem}`);
    if (!history) return false;
    const proven = provenBatches(crypto, archive.chain, history);
    const last = proven.at(-1);
    if (!last) {
      const inLaterView = (history.proof?.certificate.view ?? 0) > archive.chain.newest.id;
      if (!inLaterView)
        this.#say(`replica ${id}`, `replica ${id} provided no proof for its log from instance ${history.from} onward`);
      return false;
    }
    const kept = archive.last.instance;
    if (last.instance < kept && !compares) return false;
    const instance = Math.min(last.instance, kept);
    const digest = proven[instance - history.from]?.digest ?? history.previous;
    const own = await archive.digestAt(instance);
    const whole = provenPrefix(crypto, history, proven.length);
    if (own !== null && own !== digest) await this.#stop({ instance, digest, chain: archive.chain, history: whole });
    if (last.instance <= kept) return false;
    const batches = whole.batches.slice(kept + 1 - history.from);
    await archive.addHistory({ ...whole, from: kept + 1, previous: digest, batches }, last);
    const bytes = batches.reduce((sum, batch) => sum + batch.length, 0);
    const isMuch = batches.length >= HISTORY_BATCHES_MAX / 4 || bytes >= HISTORY_BYTES_MAX / 4;
    // A faulty member with the only log could delay the snapshot forever by sending one batch at a time.
    if (isMuch) this.#goneSinceMs = null;
    return isMuch;
  }

  async #takeViews(): Promise<void> {
    const { crypto, archive, cluster, onEvent } = this.#options;
    const { chain } = cluster.known();
    const own = archive.chain;
    if (chain === own) return;
    const { last } = archive;
    const digestOf = (link: Parameters<typeof decidedBy>[2]) => decidedBy(crypto, own.genesis.cluster, link);
    // If the archive extends past the batch that ended its newest view, that view has signed two histories.
    const next = chain.linkFrom(own.newest.id);
    const passed = next && next.instance <= last.instance && digestOf(next) !== last.digest;
    const rival = rivalLink(crypto, own, chain) ?? (passed ? next : null);
    if (rival) await this.#stop({ instance: rival.instance, digest: digestOf(rival), chain, history: null });
    if (!next) return;
    await archive.addViews(chain);
    this.#answers.clear();
    if (archive.begun) onEvent({ type: "view", view: chain.newest.id });
  }

  async #stop(other: OtherHistory): Promise<never> {
    const why = `the cluster has proven a history that differs from the archive's, up to instance ${other.instance}`;
    await this.#options.archive.addOtherHistory(other).catch((error: Error) => {
      throw new CommandExit(
        EXIT.REFUSED,
        `${why}, and ${error.message}; run the command again to keep the proof [OTHER_HISTORY]`,
      );
    });
    throw otherHistory(why);
  }

  async #beginAnew(): Promise<boolean> {
    const { archive, cluster, onEvent } = this.#options;
    const view = archive.chain.newest.id;
    await cluster.order();
    await this.#takeViews();
    // The view has changed, and its new members may still have the log.
    if (archive.chain.newest.id > view) return true;
    const lostFrom = archive.begun ? archive.last.instance + 1 : null;
    const { instance } = await archive.addSnapshot(async (path) => {
      const summary = await cluster.saveSnapshot(path);
      // The save follows newer views by itself, and the archive must not end beyond its own.
      await this.#takeViews();
      if (lostFrom === null || summary.instance >= lostFrom) return summary;
      throw new QuorateError("QUORUM_UNAVAILABLE", "the replicas offer no snapshot that is newer than the archive");
    });
    this.#goneSinceMs = null;
    this.#pace.endChase();
    onEvent({ type: "snapshot", instance, lostFrom });
    return true;
  }

  #current(): Answer[] {
    return this.#options.cluster.known().members.flatMap(({ id }) => this.#answers.get(id) ?? []);
  }

  #offers(): NonNullable<Answer["offer"]>[] {
    return this.#current().flatMap(({ offer }) => offer ?? []);
  }

  /**
   * Judges the supply of the log that the archive needs next. Once n-f members have truncated it, the others must send
   * much of it in each `graceMs`, and enough in total to catch up.
   */
  #judgeSupply(progress: Progress): "available" | "trickling" | "gone" {
    const { archive, graceMs } = this.#options;
    const { n, reachable, weakQuorum } = archive.chain.newest;
    const next = archive.last.instance + 1;
    const lacking = this.#offers().filter(
      ({ logFirst, decided }) => logFirst > next || (logFirst === 0 && decided >= next),
    );
    this.#goneSinceMs = lacking.length >= reachable ? (this.#goneSinceMs ?? performance.now()) : null;
    // A single lost answer must not give a trickling member a new start.
    if (lacking.length < weakQuorum) this.#pace.endChase();
    if (this.#goneSinceMs === null) return "available";
    if (lacking.length === n || performance.now() - this.#goneSinceMs >= graceMs) return "gone";
    return this.#pace.chase(progress) ? "available" : "trickling";
  }

  /**
   * Whether the cluster seems to have lost archived instances. An offer is compared with the archive's end at the time
   * of its request; otherwise a faulty member could trigger a full comparison, which may read all files, in each round.
   */
  #isBehind(): boolean {
    const behind = this.#current().filter(({ offer, archived }) => offer !== null && offer.decided < archived);
    return behind.length >= this.#options.archive.chain.newest.quorum;
  }

  #seemsWrong(): boolean {
    const { id, quorum, weakQuorum } = this.#options.archive.chain.newest;
    const offers = this.#offers();
    return offers.length < quorum || offers.filter(({ view }) => view > id).length >= weakQuorum || this.#isBehind();
  }

  /** An upper bound on the instance that a quorum had executed at `sinceMs`: any two quorums share a correct member. */
  #decidedSince(sinceMs: number): number {
    const claims = this.#current().flatMap(({ askedMs, offer }) =>
      offer && askedMs >= sinceMs ? [offer.decided] : [],
    );
    return claims.sort((a, b) => a - b)[this.#options.archive.chain.newest.quorum - 1] ?? Number.POSITIVE_INFINITY;
  }

  #stuck(ordered: boolean): QuorateError {
    const why = this.#isBehind()
      ? "the replicas have fewer instances than the archive, so they may have lost writes"
      : ordered
        ? "the replicas provide no proof for later instances"
        : "the cluster is not ordering this client's requests";
    const ends = `the archive ends at instance ${this.#options.archive.last.instance}`;
    return new QuorateError("QUORUM_UNAVAILABLE", `${ends}, and ${why}; see kv status`);
  }

  #say(subject: string, text: string): void {
    if (performance.now() < (this.#saidMs.get(subject) ?? Number.NEGATIVE_INFINITY) + REMIND_MS) return;
    this.#saidMs.set(subject, performance.now());
    this.#options.onTrouble(text);
  }
}

export function otherHistory(why: string): CommandExit {
  const todo = "keep the directory as evidence, and start a new archive";
  return new CommandExit(EXIT.REFUSED, `${why}; ${OTHER_HISTORY_FILE} has the proof; ${todo} [OTHER_HISTORY]`);
}

function notPermitted(): QuorateError {
  const why = "an audit needs read access to every key, and this client does not have it";
  const todo = "ask an administrator to run: kv client grant --keys HEX --read-all";
  return new QuorateError("NOT_PERMITTED", `${why}; ${todo} (a wrong clock on this machine also causes this error)`);
}
