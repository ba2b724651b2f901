/**
 * All connections of one session. The connected replicas alternate in sending large results in full (protocol section
 * 3).
 */

import { sameBytes } from "../../protocol/base/bytes.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { CLIENT_TICK_MS } from "../../protocol/base/limits.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import { aborted } from "../base/cancelling.ts";
import { afterAwake } from "../base/clock.ts";
import { msBetween, readMoment } from "../base/moment.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import { QuorumNews } from "../base/quorum-news.ts";
import {
  Connection,
  type ConnectionEvents,
  type ConnectionFault,
  type ConnectionOptions,
  EXPIRED,
  FOREIGN,
  NO_GRANT,
} from "./connection.ts";
import type { Credentials } from "./credentials.ts";
import { SlowLinkBudget } from "./slow-link-budget.ts";
import { CLOCK_TOLERANCE_MS } from "./told-time.ts";

const NO_GRANT_TEXT =
  "this key is not authorized as a client: it has no grant, or its grant was revoked or has expired; " +
  "ask an administrator for rights: kv client grant";

const EXPIRED_TEXT =
  "this key is not authorized as a client: its rights have expired; " +
  "ask an administrator to renew them (kv client grant --expires), or the main client that added it (kv client add)";

const MOVED_TEXT =
  "if the members have changed, put a newer cluster.json.views next to cluster.json, or into the SDK's viewFile";

/** After a pause this long, a gateway or a NAT may have dropped the idle connections without telling the client. */
const FROZEN_MS = 10_000;
const SUSPECT_MS = 10_000;
/** Four heartbeat checks to detect a dead connection (heartbeat.ts), and two to reconnect. */
const TICKS_TO_REPLACE = 6;

/** The state of one replica, as `Kv.replicas()` returns it. */
export interface ReplicaState {
  readonly replica: ReplicaId;
  /** `host:port` of the replica's gateway for clients. */
  readonly address: string;
  /** True if the client can send requests on this connection. */
  readonly connected: boolean;
  /** How many protocol violations this client has seen from the replica. */
  readonly faults: number;
  /** Why the replica is not connected, or null. */
  readonly fault: ConnectionFault | null;
  /**
   * How many provably wrong answers this client has got from the replica; see `onWrongAnswer`. Always 0 in crash mode.
   */
  readonly wrongAnswers?: number;
  /** When it got the last one, in milliseconds since 1970. Missing if it got none. */
  readonly lastWrongAnswerMs?: number;
}

/** Connection status, for error messages. */
export interface Reach {
  readonly have: number;
  readonly need: number;
  /** One line about the replicas that are not connected, or "". */
  readonly missing: string;
}

export interface ReplicasEvents extends ConnectionEvents {
  /** Called when the replica becomes temporarily unusable. */
  onFault(position: number): void;
  /** Called after each check of the connections, which happens every `stepMs`. */
  onTick?(stepMs: number, whyNoQuorum: string | null): void;
}

interface ReplicasOptions extends Pick<ConnectionOptions, "transport" | "clock" | "crypto" | "reachedAt" | "guess"> {
  readonly view: View;
  readonly credentials: Credentials;
  readonly events: ReplicasEvents;
}

export class Replicas {
  readonly news = new QuorumNews();
  readonly #clock: Clock;
  readonly #shared: Omit<ConnectionOptions, "place" | "member" | "cluster">;
  readonly #onTick: ReplicasEvents["onTick"];
  readonly #waiters = new Set<() => void>();
  #view: View;
  #connections: readonly Connection[] = [];
  /** Connections to former members that are still closing. */
  readonly #leaving = new Set<Promise<void>>();
  #suspectUntil: number[] = [];
  #slowLinkBudget: SlowLinkBudget | null = null;
  #next = 0;
  #session = 0;
  #tickMs = CLIENT_TICK_MS;
  #nextTick: Scheduled | null = null;
  #closed: Promise<unknown> | null = null;

  constructor(options: ReplicasOptions) {
    const { events, view, credentials, ...shared } = options;
    this.#clock = options.clock;
    this.#onTick = events.onTick;
    const own: ConnectionEvents = {
      ...events,
      onReady: (at) => {
        if (this.#connections.some(({ fault }) => fault?.definite)) this.#askForAddresses();
        this.#changed();
        events.onReady(at);
      },
      onAddresses: (list) => {
        events.onAddresses(list);
        this.#changed();
      },
      onFault: (at) => {
        this.#askForAddresses();
        this.#changed();
        events.onFault(at);
      },
    };
    this.#shared = { ...shared, events: own };
    this.#view = view;
    this.#place(credentials);
  }

  get view(): View {
    return this.#view;
  }

  /** Indexed by the members' positions in the view. */
  get connections(): readonly Connection[] {
    return this.#connections;
  }

  /** Existing connections are reopened. */
  open(session: number): void {
    this.#session = session;
    for (const connection of this.#connections) connection.open(session);
    if (this.#nextTick === null) this.#scheduleTick();
  }

  /** Speeds up heartbeats so that a dead connection is replaced within `ms`. */
  noticeWithin(ms: number): void {
    const tickMs = Math.floor(ms / TICKS_TO_REPLACE);
    if (tickMs >= this.#tickMs || this.#closed) return;
    this.#tickMs = tickMs;
    this.#scheduleTick();
  }

  #scheduleTick(): void {
    const stepMs = this.#tickMs;
    const since = readMoment(this.#clock);
    this.#nextTick?.cancel();
    this.#nextTick = this.#clock.after(stepMs, () => {
      this.#scheduleTick();
      for (const connection of this.#connections) connection.look(stepMs);
      if (msBetween(since, readMoment(this.#clock)) > FROZEN_MS) for (const each of this.#connections) each.thaw();
      // The missing members may have moved. Without a quorum no write is sent, so no reply would name the newer view.
      if (!this.quorumReady) for (const connection of this.#connections) connection.pollLinks();
      const serving = this.#connections.filter(({ serves }) => serves).length;
      const why = serving >= this.#view.quorum ? null : this.#whyNoQuorum;
      this.news.look(stepMs, why);
      this.#onTick?.(stepMs, why);
    });
  }

  get #whyNoQuorum(): string {
    const { have, need } = this.reach;
    if (this.#whyNoGrant) return this.#whyNoGrant;
    if (have < need) return this.#unavailable("QUORUM_UNAVAILABLE", need).message;
    const ids = this.#connections.filter(({ answers, serves }) => answers && !serves).map(({ member }) => member.id);
    return `too few replicas can serve requests: replica ${ids.join(", ")} cannot reach a quorum or must catch up; see kv status`;
  }

  /**
   * Keeps the connections to members whose keys and address are unchanged, closes the others, and dials new members.
   */
  adopt(view: View, credentials: Credentials): void {
    const before = new Set(this.#connections);
    this.#view = view;
    this.#place(credentials);
    const now = new Set(this.#connections);
    for (const connection of before) {
      if (now.has(connection)) continue;
      const gone: Promise<void> = connection.close().then(() => void this.#leaving.delete(gone));
      this.#leaving.add(gone);
    }
    for (const connection of now) if (!before.has(connection)) connection.open(this.#session);
    this.#changed();
  }

  followAddresses(): void {
    for (const connection of this.#connections) connection.followAddress();
  }

  #place(credentials: Credentials): void {
    const { id: view, cluster, members, n } = this.#view;
    const known = this.#connections;
    this.#connections = members.map((member, position) => {
      const place = { position, view, credentials };
      const kept = known.find((connection) => sameMember(connection.member, member));
      kept?.move(place);
      return kept ?? new Connection({ ...this.#shared, place, member, cluster });
    });
    this.#slowLinkBudget = null;
    this.#suspectUntil = members.map(() => 0);
    this.#next = Math.floor(this.#clock.random() * n);
  }

  /**
   * Whether a correct replica has closed its connection in favour of another process with the same key and session
   * number.
   */
  get isSessionShared(): boolean {
    return this.#connections.filter(({ superseded }) => superseded).length >= this.#view.weakQuorum;
  }

  get readyCount(): number {
    let count = 0;
    for (const connection of this.connections) if (connection.ready) count++;
    return count;
  }

  /**
   * The offset from the client's clock to the cluster's time, or 0 if it is small (protocol section 3, "Client
   * clocks"). It is the median of at least 2f+1 reports, so f faulty replicas cannot skew it.
   */
  get clockCorrectionMs(): number {
    // The readings of lost connections may be stale, so they count only while the others are too few.
    const isEnough = this.readyCount >= this.#view.witnesses;
    const localMs = this.#clock.wallMs() - this.#clock.monotonicMs();
    // A member that tells no time counts as agreeing with this clock. Otherwise it could keep the reports too few.
    const told = this.#connections.flatMap(({ ready, clusterTimeMs }) =>
      ready ? (clusterTimeMs ?? localMs) : isEnough ? [] : (clusterTimeMs ?? []),
    );
    if (told.length < this.#view.witnesses) return 0;
    const median = told.sort((a, b) => a - b)[Math.floor((told.length - 1) / 2)] as number;
    const correctionMs = Math.round(median - localMs);
    return Math.abs(correctionMs) <= CLOCK_TOLERANCE_MS ? 0 : correctionMs;
  }

  get reach(): Reach {
    const have = this.connections.filter(({ answers }) => answers).length;
    const missing = this.connections
      .filter((connection) => !connection.answers)
      .map(
        ({ member: { id }, dialled: { host, clientPort }, fault }) =>
          `replica ${id} (${hostPort(host, clientPort)}) ${fault?.message ?? "is connecting"}`,
      );
    if (this.connections.some(refuses)) missing.push("ask an administrator for rights: kv client grant");
    else if (have === 0 && !this.connections.some(({ fault }) => fault === FOREIGN)) missing.push(MOVED_TEXT);
    return { have, need: this.#view.quorum, missing: missing.length > 0 ? ` — ${missing.join("; ")}` : "" };
  }

  get states(): ReplicaState[] {
    return this.connections.map(({ member, dialled, answers, faults, fault, lies }) => ({
      replica: member.id,
      address: hostPort(dialled.host, dialled.clientPort),
      connected: answers,
      faults,
      fault,
      ...lies,
    }));
  }

  /** The position of the replica that sends the next large result in full. Skips those in `spared`. */
  nextReplier(spared: readonly number[] = []): number {
    const n = this.connections.length;
    const now = this.#clock.monotonicMs();
    let fallback = this.#next;
    for (let step = 0; step < n; step++) {
      const position = (this.#next + step) % n;
      if (!this.connections[position]?.ready || spared.includes(position)) continue;
      if ((this.#suspectUntil[position] as number) > now) {
        fallback = position;
        continue;
      }
      this.#next = (position + 1) % n;
      return position;
    }
    this.#next = (fallback + 1) % n;
    return fallback;
  }

  unanswered(votes: { has(position: number): boolean }): number {
    let count = 0;
    for (let at = 0; at < this.#connections.length; at++) if (this.#connections[at]?.ready && !votes.has(at)) count++;
    return count;
  }

  /** Whether a timer should wait `SLOW_LINK_STEP_MS` longer, because large frames are arriving from this replica. */
  waitsFor(position: number, now: number): boolean {
    if (!this.#connections[position]?.receives(now)) return false;
    this.#slowLinkBudget ??= new SlowLinkBudget(this.#view);
    return this.#slowLinkBudget.waitsFor(position, now);
  }

  /** The handshake time of the fastest quorum. */
  get handshakeMs(): number {
    const times = this.#connections.filter(({ ready }) => ready).map(({ handshakeMs }) => handshakeMs);
    return times.sort((a, b) => a - b)[this.#view.quorum - 1] ?? 0;
  }

  /** Stops asking this replica for full results for `SUSPECT_MS`, because it failed to send one. */
  suspect(position: number): void {
    this.#suspectUntil[position] = this.#clock.monotonicMs() + SUSPECT_MS;
  }

  /**
   * Whether a quorum is connected. Until then writes are not sent, so one that times out was certainly not executed.
   */
  get quorumReady(): boolean {
    return this.readyCount >= this.#view.quorum;
  }

  /**
   * Resolves when `need` replicas, by default a quorum, have accepted this client.
   * @throws QuorateError QUORUM_UNAVAILABLE after `timeoutMs`; CLUSTER_MISMATCH or REFUSED as soon as it is clear that
   * too few will; ABORTED, CLOSED
   */
  whenQuorumReady(options: { timeoutMs: number; signal?: AbortSignal | undefined; need?: number }): Promise<void> {
    const { timeoutMs, signal } = options;
    const need = (): number => options.need ?? this.#view.quorum;
    return new Promise((resolve, reject) => {
      const end = (error?: QuorateError) => {
        timer.cancel();
        signal?.removeEventListener("abort", onAbort);
        this.#waiters.delete(check);
        if (error) reject(error);
        else resolve();
      };
      const onAbort = () => end(aborted(signal));
      const check = () => {
        if (this.#closed) end(new QuorateError("CLOSED", "the connection was closed"));
        else if (this.readyCount >= need()) end();
        else {
          const code = this.#hopeless(need());
          if (code && !this.#mayBeRedirected) end(this.#unavailable(code, need()));
        }
      };
      const giveUp = () => end(this.#unavailable(this.#hopeless(need()) ?? "QUORUM_UNAVAILABLE", need()));
      const timer = afterAwake(this.#clock, timeoutMs, giveUp);
      this.#waiters.add(check);
      signal?.addEventListener("abort", onAbort, { once: true });
      if (signal?.aborted) onAbort();
      else check();
    });
  }

  /** Resolves when all channels are closed. */
  close(): Promise<unknown> {
    this.#closed ??= Promise.all([...this.#connections.map((connection) => connection.close()), ...this.#leaving]);
    this.#nextTick?.cancel();
    this.#changed();
    return this.#closed;
  }

  #askForAddresses(): void {
    if (!this.quorumReady) for (const connection of this.#connections) connection.askForAddresses();
  }

  #changed(): void {
    for (const check of [...this.#waiters]) check();
  }

  /** Whether a current member may still supply new addresses for the others. A quorum of refusals is final. */
  get #mayBeRedirected(): boolean {
    const connections = this.#connections;
    return connections.some(({ mayRedirect }) => mayRedirect) && connections.filter(refuses).length < this.#view.quorum;
  }

  /** The error code if `need` replicas can never be connected at the known addresses; otherwise null. */
  #hopeless(need: number): ErrorCode | null {
    const definite = this.connections.flatMap(({ fault }) => (fault?.definite ? [fault] : []));
    if (this.#view.n - definite.length >= need) return null;
    return definite.some(({ code }) => code === "CLUSTER_MISMATCH") ? "CLUSTER_MISMATCH" : "REFUSED";
  }

  /**
   * Returns an error if `need` replicas can never be connected, because too many refuse this identity or belong to
   * another cluster.
   */
  refusal(need: number = this.#view.quorum): QuorateError | null {
    const left = this.connections.filter((connection) => !refuses(connection)).length;
    if (left >= need) return this.#replaced(need);
    if (this.connections.filter(({ revoked }) => revoked).length < this.#view.weakQuorum)
      return this.#unavailable("REFUSED", need);
    return new QuorateError(
      "NOT_PERMITTED",
      "this client was revoked; ask an administrator for rights: kv client grant",
    );
  }

  /**
   * The error that permanently fails all pending calls. It needs a quorum of refusals, so that one lagging and one
   * faulty replica cannot end a watch.
   */
  get ending(): QuorateError | null {
    const { quorum } = this.#view;
    return this.connections.filter(refuses).length >= quorum ? this.refusal() : this.#replaced(quorum);
  }

  #replaced(need: number): QuorateError | null {
    if (this.connections.filter(({ fault }) => fault !== FOREIGN).length >= need || this.#mayBeRedirected) return null;
    const message =
      "another cluster answers at the replicas' addresses, perhaps one restored from a snapshot; connect again with its cluster.json";
    return new QuorateError("CLUSTER_MISMATCH", message, { have: this.readyCount, need });
  }

  /** Null unless at least one correct replica reports that the client has no rights. */
  get #whyNoGrant(): string | null {
    const isConfirmed = (...faults: ConnectionFault[]): boolean =>
      this.#connections.filter(({ fault }) => fault && faults.includes(fault)).length >= this.#view.weakQuorum;
    return isConfirmed(EXPIRED) ? EXPIRED_TEXT : isConfirmed(EXPIRED, NO_GRANT) ? NO_GRANT_TEXT : null;
  }

  #unavailable(code: ErrorCode, need: number): QuorateError {
    const { have, missing } = this.reach;
    if (code === "REFUSED" && this.#whyNoGrant) return new QuorateError(code, this.#whyNoGrant, { have, need });
    return new QuorateError(code, `${have} of the ${need} required replicas are connected${missing}`, { have, need });
  }
}

function refuses({ fault }: Connection): boolean {
  return fault?.definite === true && fault.code === "REFUSED";
}

function sameMember(a: Member, b: Member): boolean {
  const same = a.id === b.id && a.host === b.host && a.clientPort === b.clientPort;
  return same && sameBytes(a.signKey, b.signKey) && sameBytes(a.boxKey, b.boxKey);
}
