/**
 * The API server's connection to the cluster. Every answer comes from a quorum of replicas, except for `serializable`
 * reads and `readPast`. The calls of one pass of the event loop share a request.
 */
import Long from "long";
import type { RequestId } from "../../client/base/errors.ts";
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { readResult, refusal, unexpected } from "../../client/base/results.ts";
import { Commands } from "../../client/commands/commands.ts";
import { isKeyRefused } from "../../client/connections/refused-key.ts";
import type { ReplicaState } from "../../client/connections/replicas.ts";
import { CLOCK_TOLERANCE_MS } from "../../client/connections/told-time.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { outlast } from "../../client/locking/predecessor.ts";
import type { Queued } from "../../client/locking/queue.ts";
import { withOutcome } from "../../client/requests/failures.ts";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import { bytesOf, fromHex } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { StoreCommand, StoreCommandOf, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { Compaction } from "./compaction.ts";
import { type EtcdError, etcdErrorOf, PermissionDenied, timedOut } from "./errors.ts";
import { GroupCommit } from "./group-commit.ts";
import type { Header } from "./messages.ts";
import { PreviousEntries } from "./previous-entries.ts";
import { refusalLog } from "./refusal-log.ts";
import { type Connection, WatchConnections } from "./watch-connections.ts";

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
  readonly deadlineMs?: number | undefined;
}

export interface ReadOptions extends CallOptions {
  /** Reads from a single replica, whose answer may be stale or false. */
  readonly serializable?: boolean;
}

/** Replicas with full disks cannot answer at all. */
const RESOLVE_MS_MAX = 1_000;
const FINISH_MS_MAX = 2_000;

export class Store {
  readonly #kv: Kv<unknown>;
  readonly #commands: Commands;
  readonly #groups: GroupCommit;
  readonly #clusterId: Long;
  readonly #logDenial: (text: string) => void;
  /** The API server's id as the only member: the first bytes of its client id. */
  readonly memberId: Long;
  readonly watches: WatchConnections;
  readonly compaction: Compaction;
  readonly previous = new PreviousEntries(async (key, revision) => {
    const options = { timeoutMs: Number.POSITIVE_INFINITY };
    return as("entryAt", await this.read({ type: "getAt", key, revision }, options)).entry;
  });
  readonly #clock: Clock;
  readonly #unfinished = new Set<Promise<unknown>>();
  #revision = 0;

  /** `open` opens further connections with the client key of `kv`. */
  constructor(kv: Kv<unknown>, open: () => Promise<Connection>, clock: Clock, warn: (text: string) => void) {
    this.#logDenial = refusalLog(warn, () => clock.monotonicMs());
    this.compaction = new Compaction(this, clock);
    this.watches = new WatchConnections(kv, open);
    this.#kv = kv;
    this.#clock = clock;
    this.#groups = new GroupCommit(clock, () => performance.eventLoopUtilization().active);
    this.#commands = new Commands(kv.service, { clock });
    this.#clusterId = idOf(bytesOf(kv.view.cluster));
    this.memberId = idOf(fromHex(kv.clientId));
  }

  get view(): View {
    return this.#kv.view;
  }

  /** The view's number stands in for etcd's term, which is never 0. */
  get term(): number {
    return this.#kv.view.id + 1;
  }

  /** The highest revision that this API server has verified. Other clients may have seen a higher one. */
  get revision(): number {
    return this.#revision;
  }

  get isConnected(): boolean {
    return this.#kv.replicas().filter(({ connected }) => connected).length >= this.view.quorum;
  }

  get replicas(): ReplicaState[] {
    return this.#kv.replicas();
  }

  get isRefused(): boolean {
    return isKeyRefused(this.#kv.replicas(), this.view);
  }

  /** The error with which `call` is answered. Logs the reason of a "permission denied". */
  failureOf(call: string, error: unknown): EtcdError {
    const failure = etcdErrorOf(error);
    if (failure instanceof PermissionDenied) this.#logDenial(`permission denied for ${call} (${failure.reason})`);
    return failure;
  }

  header(revision = this.#revision): Header {
    return { cluster_id: this.#clusterId, member_id: this.memberId, revision, raft_term: this.term };
  }

  /** The header for a response whose result has no revision. @throws QuorateError */
  async newestHeader(options: ReadOptions = {}): Promise<Header> {
    return this.header((await this.history(options)).revision);
  }

  async history(options: ReadOptions = {}): Promise<StoreResultOf<"history">> {
    return as("history", await this.read({ type: "history" }, options));
  }

  /** @throws QuorateError */
  async read(command: StoreCommand, { serializable = false, ...options }: ReadOptions = {}): Promise<StoreResult> {
    const consistency = serializable ? "local" : "linearizable";
    const result = await this.#commands.read({ ...options, consistency }, () => command, same);
    // A single replica may report a false revision.
    if (!serializable) this.#see(result);
    return result;
  }

  /** Reads a later page of a range, at the first page's revision. @throws QuorateError */
  readPast(command: StoreCommandOf<"rangeAt">, { serializable, ...options }: ReadOptions): Promise<StoreResult> {
    return serializable ? this.read(command, { serializable, ...options }) : this.#commands.readPast(options, command);
  }

  /** Executes a command exactly once. @throws QuorateError */
  async write(command: StoreCommand, options: CallOptions = {}): Promise<StoreResult> {
    let result: StoreResult;
    try {
      result = await this.#groups.run(() => this.#commands.write(options, () => command, same));
    } catch (error) {
      result = await this.#resolveRefused(error);
    }
    this.#see(result);
    return result;
  }

  /**
   * Some replicas can refuse a write while another gets it ordered, and etcd's clients take a refusal for final. So
   * this cancels the write, or returns its result. @throws `error`, with the outcome if that has become known
   */
  async #resolveRefused(error: unknown): Promise<StoreResult> {
    const { detail } = error as Partial<QuorateError>;
    if (detail?.reason === undefined || detail.outcome !== "unknown") throw error;
    const asking = this.#kv.service.outcome(detail.requestId as RequestId, { timeoutMs: RESOLVE_MS_MAX });
    const outcome = await asking.catch(() => null);
    if (outcome?.type === "replied") return readResult(outcome.bytes);
    if (outcome?.type === "cancelled") throw withOutcome(error as QuorateError, "not-sent");
    throw outcome?.type === "executed" ? timedOut() : error;
  }

  /**
   * Executes a command soon or never. The deadline allows for a clock that differs from the cluster's.
   * @throws QuorateError
   */
  writeWithin(
    command: StoreCommand,
    timeoutMs = this.#kv.service.polling.timeoutMs,
    { signal }: CallOptions = {},
  ): Promise<StoreResult> {
    return this.write(command, {
      signal,
      timeoutMs,
      deadlineMs: this.#clock.wallMs() + timeoutMs + CLOCK_TOLERANCE_MS,
    });
  }

  /** Lets `finish` wait for this call, which may still write after its client has gone. */
  finishing<T>(call: Promise<T>): Promise<T> {
    this.#unfinished.add(call);
    return call.finally(() => this.#unfinished.delete(call));
  }

  /** Waits briefly for those calls. Their connections must be closed. */
  finish(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.after(FINISH_MS_MAX, resolve);
      void Promise.allSettled(this.#unfinished).then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Executes an idempotent command. @throws QuorateError */
  repeat(command: StoreCommand, options: CallOptions = {}): Promise<StoreResult> {
    return this.#commands.repeat(options, () => command, same);
  }

  /**
   * Gets the newest revision by reading one key of the range, because the client may not be allowed to read other keys.
   */
  async newestRevision(
    range: { readonly from: Uint8Array; readonly to: Uint8Array | null },
    options: CallOptions,
  ): Promise<number> {
    const page = { ...range, revision: 0, limit: 1, reverse: false, keysOnly: true };
    return as("pageAt", await this.read({ type: "rangeAt", ...page }, options)).revision;
  }

  /** @throws QuorateError */
  async readablePrefixes(): Promise<readonly Uint8Array[]> {
    return (await this.#kv.whoami()).read;
  }

  /** Resolves when a waiter behind these keys must read the queue again. @throws QuorateError ABORTED, and others */
  outlast(ahead: readonly Queued[], signal: AbortSignal): Promise<void> {
    return outlast(this.#commands, ahead, signal);
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  after(delayMs: number, run: () => void): Scheduled {
    return this.#clock.after(delayMs, run);
  }

  /** @throws QuorateError BUSY */
  watch(wanted: Wanted, after: number): Subscription {
    return this.#kv.service.watch(wanted, after);
  }

  seen(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
  }

  #see(result: StoreResult): void {
    if ("revision" in result) this.seen(result.revision);
    else if (result.type === "written") this.seen(result.modRevision);
  }
}

const same = (result: StoreResult): StoreResult => result;

/** @throws QuorateError if the result has another type */
export function as<T extends StoreResult["type"]>(type: T, result: StoreResult | undefined): StoreResultOf<T> {
  if (result?.type === type) return result as StoreResultOf<T>;
  throw result ? refusal(result) : unexpected("too few results");
}

/** Derives an etcd id from the first 8 bytes. Never 0, which means "none" in etcd. */
function idOf(bytes: Uint8Array): Long {
  const id = Long.fromBytesBE([...bytes.subarray(0, 8)], true);
  return id.isZero() ? Long.UONE : id;
}
