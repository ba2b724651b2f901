/**
 * The watches of the clients that are connected to this replica (docs/internals/store.md, "Watches"). A watch is an unordered request that gets many
 * answers. Each answer contains the matching changes of the revisions that follow the previous answer.
 *
 * Invariants
 *  1. The answers of a watch begin after the revision `after` of its request. There is no gap and no overlap between them.
 *  2. This replica compares each new change with an index of the ranges of all watches. `#seen` is the newest revision that was compared. A
 *     watch is in one of three states:
 *     - *Ahead:* the first answer of the watch begins after a revision above `#seen`.
 *     - *Due:* changes after the revision `clean` (`Cursor` in reports.ts) may match the watch.
 *     - *Waiting:* no change after `clean` and up to `#seen` matches the watch, and all of its ranges are in the index.
 *  3. For each watch, only its progress is in memory, not its changes. This replica reads the changes from the store's history when it
 *     sends them. So a client that reads slowly uses no more memory than the bytes that are queued for its connection.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { ENTRY_COST, WATCH_CHANGES_MAX, WATCH_RANGES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Rights } from "../../../protocol/ordering/grants.ts";
import type { Envelope, Request } from "../../../protocol/ordering/request.ts";
import { encodeResults } from "../../../protocol/store/commands.ts";
import { UNREADABLE_VALUE } from "../../../protocol/store/large-values.ts";
import {
  decodeStoreCommand,
  encodeStoreResult,
  type StoreCommandOf,
  type StoreResult,
  storeCommandSchema,
} from "../../../protocol/store/store-commands.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Executor } from "../../service/executor.ts";
import { permits } from "../../service/grants.ts";
import type { StoreHistory } from "../../service/store/contract.ts";
import type { ReadPauses } from "../read-pauses.ts";
import type { Asked, Replies } from "../replies.ts";
import { type Filter, filterOf } from "./filter.ts";
import { type OwnedRange, RangeIndex } from "./range-index.ts";
import { type Cursor, Reports } from "./reports.ts";
import { sizeOf, WatchLimit } from "./watch-limit.ts";

/**
 * Answers are sent in rounds. In each round a connection gets at most `ANSWERS_MAX` answers, usually in one write. Agreed time is divided
 * into periods, and a round begins after the first batch of a period. So the answers of different replicas usually end at the same
 * revisions, and a client that compares them needs to compute only one digest.
 */
const PERIOD_MS = 20;
const ANSWERS_MAX = 128;
/**
 * If no batch begins a new period, the next round begins after this time. If a watch has not got all changes so far, the next round begins
 * earlier.
 */
const ROUND_US = 30_000;
const BEHIND_ROUND_US = 10_000;
/**
 * After this time without an answer, a watch gets one even if there are no new changes. So the client learns up to which revision it knows
 * all changes.
 */
const QUIET_US = 10_000_000;
/** A connection gets no further answers while this many bytes are queued for it. */
const UNREAD_BYTES_MAX = 256 * 1024;
/**
 * How much work is done in one turn of the event loop. Each watch and each change that is examined counts 1. Each answer counts
 * `ANSWER_WORK`, and 1 more for each KiB.
 */
const TURN_WORK = 2_000;
const ANSWER_WORK = 4;
/**
 * The greatest number of new revisions whose changes are compared with the index of watched ranges. If there are more, because this replica
 * could not answer reads for some time, each watch reads the history itself.
 */
const LOOK_MAX = 20_000;
/** How many watches may begin after a revision that this replica has not reached yet. */
const AHEAD_MAX = 256;

const NOT_PERMITTED: StoreResult = {
  type: "refused",
  code: "NOT_PERMITTED",
  message: "this client has no right to read all keys of the watch; kv client list shows what is granted",
};
const TOO_MANY_RANGES: StoreResult = {
  type: "refused",
  code: "REFUSED",
  message: `the watches of one connection may have ${WATCH_RANGES_MAX} ranges together; end some of them, or use another client`,
};
const UNWATCHED: StoreResult = { type: "noop", payload: new Uint8Array() };

export interface WatchParts {
  readonly crypto: Crypto;
  readonly executor: Pick<Executor, "history" | "rightsOf" | "applied">;
  readonly clock: Pick<Clock, "nowUs">;
}

/** The members of the running replica (replica/driver.ts) that watches use. */
export interface WatchedReplica {
  readonly answersReads: boolean;
  readonly wakeUp: { by(atUs: number): void };
  admits(client: Digest): boolean;
  schedule(): void;
}

/** A connection that has watches. */
interface Feed {
  readonly connection: ClientConnection;
  /** The watches by the sequences of their requests. */
  readonly watches: Map<number, Watch>;
  readonly due: Set<Watch>;
  /** How many answers this connection may still get in this round. */
  left: number;
  size: number;
}

interface Watch extends Cursor {
  readonly feed: Feed;
  readonly request: Asked;
  readonly replier: number;
  readonly filter: Filter;
  readonly size: number;
  readonly ranges: readonly OwnedRange<Watch>[];
  /** The ranges of this watch that are not in the index of all watched ranges (range-index.ts) at the moment. */
  missing: OwnedRange<Watch>[];
  told: number;
  clean: number;
  /** True if the watch must get an answer even if there are no new changes. */
  owed: boolean;
  answeredUs: number;
  /** The client's rights at the last successful check, or null if there was no such check. */
  rights: Rights | null;
}

/** Values that stay the same during one turn of the event loop. */
interface Turn {
  readonly history: StoreHistory;
  readonly nowUs: number;
}

export class Watches {
  readonly #parts: WatchParts;
  readonly #replica: WatchedReplica;
  readonly #replies: Pick<Replies, "send">;
  readonly #feeds = new Map<ClientConnection, Feed>();
  readonly #limit = new WatchLimit();
  readonly #index = new RangeIndex<Watch>();
  readonly #reports: Reports;
  readonly #pauses: ReadPauses;
  /** The connections that were left out of a round because their client pauses. */
  readonly #paused = new Set<Feed>();
  #ranges = 0;
  /** This replica has compared all changes up to this revision with the ranges in `#index`. */
  #seen = 0;
  readonly #ahead = new Set<Watch>();
  /**
   * The watches that have got at least one answer, sorted by the time of the last answer. From this list the replica finds those that have
   * had no answer for `QUIET_US`.
   */
  readonly #quiet = new Set<Watch>();
  /** The connections that have at least one watch that is due. */
  readonly #due = new Set<Feed>();
  /** The connections that still have to get their answers in this round. The last connection in the array is the next one. */
  #round: Feed[] = [];
  /** Agreed time is divided into periods of `PERIOD_MS`. This is the number of the period in which the last round began. */
  #period = 0;
  #nextRoundUs = 0;

  constructor(parts: WatchParts, replica: WatchedReplica, replies: Pick<Replies, "send">, pauses: ReadPauses) {
    this.#parts = parts;
    this.#replica = replica;
    this.#replies = replies;
    this.#pauses = pauses;
    this.#reports = new Reports(parts.crypto);
  }

  get count(): number {
    let count = 0;
    for (const { watches } of this.#feeds.values()) count += watches.size;
    return count;
  }

  // ---- the beginning and the end of a watch

  /**
   * Handles a request that begins or ends a watch. Returns "BUSY" or "NOT_READY" if the request cannot be handled now. Returns null if this
   * is another kind of request, or if the service keeps no history of old changes.
   */
  receive(connection: ClientConnection, request: Request, envelope: Envelope): "taken" | "BUSY" | "NOT_READY" | null {
    const command = watchCommandIn(request);
    const history = command && this.#parts.executor.history;
    if (!command || !history) return null;
    const { replier } = envelope;
    if (command.type === "unwatch") {
      this.#remove(this.#feeds.get(connection)?.watches.get(command.sequence));
      this.#say(connection, { request, replier }, { position: history.revision, result: UNWATCHED });
      return "taken";
    }
    if (!this.#replica.answersReads) return "NOT_READY";
    this.#remove(this.#feeds.get(connection)?.watches.get(request.sequence));
    if (this.#feeds.size === 0) this.#seen = history.revision;
    const isAhead = command.after > this.#seen;
    if (isAhead && this.#ahead.size >= AHEAD_MAX) return "NOT_READY";
    const feed = this.#feeds.get(connection) ?? { connection, watches: new Map(), due: new Set(), left: 0, size: 0 };
    const size = sizeOf(command);
    if (feed.size + size > WATCH_RANGES_MAX) {
      this.#say(connection, { request, replier }, { position: history.revision, result: TOO_MANY_RANGES });
      return "taken";
    }
    if (!this.#limit.allows(connection.client, size)) return "BUSY";
    const watch = this.#add(feed, { request, replier, command, size });
    if (isAhead) this.#ahead.add(watch);
    else this.#wake(watch, command.after);
    this.#replica.schedule();
    return "taken";
  }

  #add(
    feed: Feed,
    options: { request: Request; replier: number; command: StoreCommandOf<"watch">; size: number },
  ): Watch {
    const { request, replier, command, size } = options;
    const { client, session, sequence, kind, digest } = request;
    const filter = filterOf(this.#parts.crypto, command);
    const ranges: OwnedRange<Watch>[] = [];
    const watch: Watch = {
      feed,
      request: { client, session, sequence, kind, digest },
      replier,
      filter,
      size,
      ranges,
      missing: [],
      told: command.after,
      clean: command.after,
      owed: true,
      answeredUs: 0,
      rights: null,
    };
    for (const { from, to } of filter.ranges) ranges.push({ from, to, number: ++this.#ranges, owner: watch });
    watch.missing = [...ranges];
    this.#feeds.set(feed.connection, feed);
    feed.watches.set(sequence, watch);
    feed.size += size;
    this.#limit.take(client, size);
    return watch;
  }

  #remove(watch: Watch | undefined): void {
    const feed = watch?.feed;
    if (!watch || !feed?.watches.delete(watch.request.sequence)) return;
    for (const range of watch.ranges) this.#index.delete(range);
    this.#ahead.delete(watch);
    this.#quiet.delete(watch);
    feed.due.delete(watch);
    feed.size -= watch.size;
    this.#limit.release(watch.request.client, watch.size);
    if (feed.due.size === 0) this.#due.delete(feed);
    if (feed.watches.size === 0) this.#feeds.delete(feed.connection);
  }

  /** Removes all watches of a connection that has ended. */
  closed(connection: ClientConnection): void {
    for (const watch of [...(this.#feeds.get(connection)?.watches.values() ?? [])]) this.#remove(watch);
  }

  // ---- finding the watches that must get an answer

  /** Sends answers to the watches that are due. Called once in each turn of the event loop, after the execution of a batch. */
  turn(): void {
    if (this.#feeds.size === 0 || !this.#replica.answersReads) return;
    const { history } = this.#parts.executor;
    if (!history) return;
    const turn: Turn = { history, nowUs: this.#parts.clock.nowUs() };
    this.#look(history);
    this.#wakeQuiet(turn);
    if (this.#round.length === 0 && this.#due.size > 0) this.#beginRound(turn);
    // Otherwise a read of the same client would come first and begin the next pause.
    for (const feed of this.#paused) {
      if (this.#pauses.endUs(feed.connection.client) === null && this.#paused.delete(feed)) this.#round.push(feed);
    }
    for (let work = TURN_WORK; work > 0; ) {
      const feed = this.#round.pop();
      if (!feed) break;
      work -= this.#serve(feed, turn, work);
    }
    this.#askForTurn();
  }

  /** Begins the next round if it is time for it. */
  #beginRound({ nowUs }: Turn): void {
    const period = Math.floor(this.#parts.executor.applied.timestampMs / PERIOD_MS);
    if (period === this.#period && nowUs < this.#nextRoundUs) return;
    this.#period = period;
    this.#nextRoundUs = nowUs + ROUND_US;
    this.#reports.keepFor(this.#seen);
    this.#round = [...this.#due].reverse();
    for (const feed of this.#round) feed.left = ANSWERS_MAX;
  }

  #askForTurn(): void {
    const [quiet] = this.#quiet;
    if (this.#round.length > 0) this.#replica.schedule();
    else if (this.#due.size > 0) this.#replica.wakeUp.by(this.#nextRoundUs);
    else if (quiet) this.#replica.wakeUp.by(quiet.answeredUs + QUIET_US);
  }

  /** Finds the watches that match the changes since the last call, and makes them due. */
  #look(history: StoreHistory): void {
    const { revision, compacted } = history;
    if (revision === this.#seen) return;
    if (this.#seen < compacted || revision - this.#seen > LOOK_MAX) {
      // There are too many changes for the index, or the history does not contain all of them any more. So every watch becomes due, and
      // reads the history itself, one part at a time.
      for (const { watches } of this.#feeds.values())
        for (const watch of watches.values()) this.#wake(watch, this.#seen);
    } else {
      for (const change of history.changes(this.#seen)) {
        for (const range of this.#index.take(change.key)) {
          range.owner.missing.push(range);
          this.#wake(range.owner, change.revision - 1);
        }
      }
    }
    this.#seen = revision;
    for (const watch of this.#ahead) {
      if (watch.told > revision) continue;
      this.#ahead.delete(watch);
      this.#wake(watch, watch.told);
    }
  }

  #wakeQuiet({ nowUs }: Turn): void {
    for (const watch of this.#quiet) {
      if (nowUs < watch.answeredUs + QUIET_US) return;
      this.#quiet.delete(watch);
      watch.owed = true;
      this.#wake(watch, this.#seen);
    }
  }

  /**
   * Makes a waiting watch due, so that it gets an answer soon. The caller knows that no new change up to the revision `clean` matches the
   * watch.
   */
  #wake(watch: Watch, clean: number): void {
    const { feed } = watch;
    if (feed.due.has(watch) || this.#ahead.has(watch)) return;
    watch.clean = Math.max(watch.clean, clean);
    feed.due.add(watch);
    this.#due.add(feed);
  }

  // ---- sending answers

  /**
   * Sends answers to this connection, if possible in one write. Sends nothing if too many bytes are already queued for the connection.
   * Returns the amount of work that was done.
   */
  #serve(feed: Feed, turn: Turn, workMax: number): number {
    const { connection, due } = feed;
    const pauseEndUs = this.#pauses.endUs(connection.client);
    if (pauseEndUs !== null) {
      this.#nextRoundUs = Math.min(this.#nextRoundUs, pauseEndUs);
      this.#paused.add(feed);
      return 1;
    }
    const sinceUs = this.#parts.clock.nowUs();
    let work = 1;
    let unread = connection.queuedBytes;
    const answer = (): void => {
      for (; feed.left > 0 && unread < UNREAD_BYTES_MAX && work < workMax; feed.left--) {
        const [watch] = due;
        if (!watch) return;
        const before = this.#reports.lookedAt;
        const sent = this.#answer(watch, turn);
        unread += sent;
        work += 1 + this.#reports.lookedAt - before + (sent > 0 ? ANSWER_WORK + Math.floor(sent / 1024) : 0);
      }
    };
    if (connection.together && due.size > 1) connection.together(answer);
    else answer();
    this.#pauses.read(connection.client, { cost: work * ENTRY_COST, sinceUs });
    // The work that is allowed in this turn was not enough for all answers. The connection gets the remaining answers later in this round,
    // after the other connections.
    if (work >= workMax && feed.left > 0 && due.size > 0) this.#round.unshift(feed);
    return work;
  }

  /** Sends the next changes to a watch. Returns the size of the answer, or 0 if there was nothing to send. */
  #answer(watch: Watch, { history, nowUs }: Turn): number {
    const { feed, filter } = watch;
    const end = this.#endOf(watch, history);
    if (end) {
      this.#remove(watch);
      return this.#say(feed.connection, watch, { position: history.revision, result: end });
    }
    const report = this.#reports.next(history, filter, watch);
    if (report.size > WATCH_CHANGES_MAX && !feed.connection.acceptsLargeAnswers) {
      // This client could not read the answer. With `compacted`, its program reads the keys again and then continues.
      this.#remove(watch);
      const result: StoreResult = { type: "compacted", oldest: report.upTo };
      return this.#say(feed.connection, watch, { position: history.revision, result });
    }
    if (report.hasLargeValue && !feed.connection.readsLargeValues) {
      this.#remove(watch);
      return this.#say(feed.connection, watch, { position: history.revision, result: UNREADABLE_VALUE });
    }
    watch.clean = report.upTo;
    // If the watch has not reached the newest revision, it goes to the end of the queue.
    feed.due.delete(watch);
    if (report.upTo < this.#seen) feed.due.add(watch);
    else this.#wait(watch);
    if (report.upTo < this.#seen) this.#nextRoundUs = Math.min(this.#nextRoundUs, nowUs + BEHIND_ROUND_US);
    if (report.size === 0 && !watch.owed) return 0;
    watch.told = report.upTo;
    watch.owed = false;
    watch.answeredUs = nowUs;
    this.#quiet.delete(watch);
    this.#quiet.add(watch);
    return this.#send(feed.connection, watch, { position: report.upTo, ...report.answer });
  }

  /** Makes a watch wait for new changes, after it was compared with all changes so far. */
  #wait(watch: Watch): void {
    for (const range of watch.missing) this.#index.add(range);
    watch.missing = [];
    if (watch.feed.due.size === 0) this.#due.delete(watch.feed);
  }

  /** Returns the reason if this watch must end, otherwise null. */
  #endOf(watch: Watch, { compacted }: StoreHistory): StoreResult | null {
    if (!this.#mayRead(watch)) return NOT_PERMITTED;
    return watch.clean < compacted ? { type: "compacted", oldest: compacted } : null;
  }

  /**
   * Returns true if the client may read all keys of the watch. The ranges are checked only if the client's rights have changed since the
   * last check.
   */
  #mayRead(watch: Watch): boolean {
    const { client } = watch.request;
    const rights = this.#replica.admits(client) ? this.#parts.executor.rightsOf(client) : null;
    if (rights === null) return false;
    if (rights !== watch.rights && !permits(rights, { reads: watch.filter.ranges, writes: [] })) return false;
    watch.rights = rights;
    return true;
  }

  #say(
    connection: ClientConnection,
    to: Pick<Watch, "request" | "replier">,
    { position, result }: { readonly position: number; readonly result: StoreResult },
  ): number {
    const results = encodeResults([encodeStoreResult(result)]);
    return this.#send(connection, to, { position, result: results, resultDigest: this.#parts.crypto.sha256(results) });
  }

  #send(
    connection: ClientConnection,
    { request, replier }: Pick<Watch, "request" | "replier">,
    answer: { readonly position: number; readonly result: Uint8Array; readonly resultDigest: Digest },
  ): number {
    const sent = this.#replies.send(connection, request, { status: "OK", ...answer, replier });
    if (!sent) this.closed(connection);
    return answer.result.length;
  }
}

const { watch: WATCH, unwatch: UNWATCH } = storeCommandSchema.tags;

/**
 * Returns the command of a request that begins or ends a watch. Returns null for any other request. For most requests, one byte shows that
 * they are not such a command.
 */
function watchCommandIn({ commands }: Request): StoreCommandOf<"watch" | "unwatch"> | null {
  const [bytes] = commands;
  if (!bytes || commands.length !== 1 || (bytes[1] !== WATCH && bytes[1] !== UNWATCH)) return null;
  const command = decoded(() => decodeStoreCommand(bytes));
  if (isRejection(command)) return null;
  return command.type === "watch" || command.type === "unwatch" ? command : null;
}
