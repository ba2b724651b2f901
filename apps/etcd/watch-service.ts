/**
 * etcd's `Watch` service: one call carries several watches. Guarantees:
 * - The "created" response precedes the first event of the new watch.
 * - Responses are in request order.
 * - The progress of a watch never falls below a revision that it has delivered or reported.
 * - The fragments of a large response are contiguous, as etcd clients expect.
 */
import Long from "long";
import type { Scheduled } from "../../client/base/ports.ts";
import { type StreamCall, UNANSWERED_MAX } from "./calls.ts";
import { isFiller } from "./compaction.ts";
import { codeOf, compacted } from "./errors.ts";
import { type Bounds, boundsOf } from "./key-range.ts";
import type { Header, KeyRange, KeyValue } from "./messages.ts";
import { numberOf } from "./numbers.ts";
import { keyValueOf } from "./operations.ts";
import type { CallOptions, Store } from "./store.ts";
import type { WatchSlot } from "./watch-connections.ts";
import { type WatchedChange, Watcher } from "./watcher.ts";

interface CreateRequest extends KeyRange {
  readonly start_revision: Long;
  readonly progress_notify: boolean;
  readonly filters: readonly number[];
  readonly prev_kv: boolean;
  readonly watch_id: Long;
  readonly fragment: boolean;
}

export interface WatchRequest {
  readonly create_request?: CreateRequest | null;
  readonly cancel_request?: { readonly watch_id: Long } | null;
  readonly progress_request?: object | null;
}

interface Beginning {
  readonly bounds: Bounds;
  readonly after: number;
  readonly place: WatchSlot;
}

interface Event {
  readonly type: number;
  readonly kv: KeyValue;
  readonly prev_kv?: KeyValue | undefined;
}

export interface WatchResponse {
  readonly header: Header;
  readonly watch_id: Long;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compact_revision?: number;
  readonly cancel_reason?: string;
  readonly fragment?: boolean;
  readonly events?: readonly Event[];
}

/** The values of the field `filters`, and of the field `type` of an event. */
const FILTER = { NO_PUT: 0, NO_DELETE: 1 } as const;
const EVENT = { PUT: 0, DELETE: 1 } as const;
/** The id in responses that belong to no watch, or to all watches of the call. */
const NO_WATCH = Long.NEG_ONE;
/** Larger responses are split, as in etcd. */
const ANSWER_BYTES = 1.5 * 1024 * 1024;
const NOTIFY_EVERY_MS = 10_000;

/** Resolves when the client cancels the call or loses its connection. */
export async function serveWatches(
  store: Store,
  requests: AsyncIterable<WatchRequest>,
  call: StreamCall<WatchResponse>,
): Promise<void> {
  const watches = new Watches(store, call);
  const gone = new Promise<void>((resolve) => {
    if (call.signal.aborted) resolve();
    call.signal.addEventListener("abort", () => resolve(), { once: true });
  });
  try {
    await Promise.race([watches.serve(requests).then(() => gone), watches.failure.promise, gone]);
  } finally {
    watches.close();
  }
}

class Watches {
  readonly #store: Store;
  readonly #call: StreamCall<WatchResponse>;
  readonly #watchers = new Map<string, Watcher>();
  /** By watch id, the newest revision up to which the client was told that it has every change. */
  readonly #told = new Map<string, number>();
  /** The watches with `progress_notify` by id, and whether each has had a response in this interval. */
  readonly #notified = new Map<string, boolean>();
  #notifying: Scheduled | null = null;
  /** The tail of the response queue. */
  #lastAnswer: Promise<void> = Promise.resolve();
  #nextId = 0;
  #wantsProgress = false;
  #tellsProgress = false;
  #closed = false;
  /** Rejects when the call cannot continue. */
  readonly failure = Promise.withResolvers<never>();

  constructor(store: Store, call: StreamCall<WatchResponse>) {
    this.#store = store;
    this.#call = call;
    this.failure.promise.catch(() => undefined);
  }

  async serve(requests: AsyncIterable<WatchRequest>): Promise<void> {
    let count = 0;
    for await (const request of requests) {
      const answer = this.#answerTo(request);
      this.#lastAnswer = this.#lastAnswer.then(answer).catch(this.failure.reject);
      if (++count % UNANSWERED_MAX === 0) await this.#lastAnswer;
    }
  }

  close(): void {
    this.#closed = true;
    this.#notifying?.cancel();
    for (const watcher of this.#watchers.values()) watcher.close();
    this.#watchers.clear();
  }

  /** Starts the work immediately. The returned function sends the response, and is called in request order. */
  #answerTo({ create_request: create, cancel_request: cancel, progress_request: progress }: WatchRequest) {
    if (create) {
      const begin = this.#beginOf(create);
      begin.catch(() => undefined);
      return () => this.#create(create, begin);
    }
    if (cancel) return () => this.#cancel(cancel.watch_id);
    return async () => {
      // The other requests need not wait for this response.
      if (progress) void this.#answerProgress().catch(this.failure.reject);
    };
  }

  /** A watch waits through an outage, so every read for it must. Clients that do not want this send `hasleader`. */
  get #noTimeout(): CallOptions {
    return { signal: this.#call.signal, timeoutMs: Number.POSITIVE_INFINITY };
  }

  async #beginOf(request: CreateRequest): Promise<Beginning> {
    // An empty key means the first possible key.
    const bounds = boundsOf(request.key.length > 0 ? request : { key: Uint8Array.of(0), range_end: request.range_end });
    if (bounds.to && Buffer.compare(bounds.from, bounds.to) >= 0) throw new Error("mvcc: watcher range is empty");
    const start = numberOf(request.start_revision);
    if (start < 0) throw compacted();
    const newest = await this.#store.newestRevision(bounds, this.#noTimeout);
    return { bounds, after: start > 0 ? start - 1 : newest, place: await this.#store.watches.take() };
  }

  async #create(request: CreateRequest, begin: Promise<Beginning>): Promise<void> {
    let watcher: Watcher;
    try {
      const beginning = await begin;
      const isTaken = !request.watch_id.isZero() && this.#watchers.has(request.watch_id.toString());
      if (this.#closed || isTaken) beginning.place.release();
      if (this.#closed) return;
      if (isTaken) throw new Error("mvcc: duplicate watch ID provided on the WatchStream");
      watcher = this.#open(request, beginning);
    } catch (error) {
      const code = codeOf(error);
      // Other cluster errors end the whole call, and the client retries.
      if (code !== undefined && code !== "NOT_PERMITTED") throw error;
      const cancel_reason = code ? this.#store.failureOf("Watch", error).details : (error as Error).message;
      await this.#send({ watch_id: NO_WATCH, created: true, canceled: true, cancel_reason });
      return;
    }
    const isNow = request.start_revision.isZero();
    // Without a start revision, the header has the revision after which the watch begins, so that clients can resume
    // from it.
    const header = this.#store.header(isNow ? watcher.position : undefined);
    await this.#send({ header, watch_id: watcher.id, created: true });
    if (request.progress_notify && this.#isOpen(watcher)) {
      this.#notified.set(watcher.id.toString(), false);
      if (!this.#notifying) this.#notifyLater();
    }
    const isKept = isNow || this.#store.compaction.keeps(watcher.position + 1);
    const ending = isKept ? this.#follow(watcher) : this.#endCompacted(watcher);
    void ending.catch(this.failure.reject);
  }

  /** @throws QuorateError */
  #open(request: CreateRequest, { bounds: { from, to }, after, place }: Beginning): Watcher {
    const { filters, prev_kv: previous, progress_notify: progress, fragment } = request;
    const id = this.#idOf(request.watch_id);
    const wanted = {
      ranges: [{ from, to }],
      puts: !filters.includes(FILTER.NO_PUT),
      deletes: !filters.includes(FILTER.NO_DELETE),
      keysOnly: false,
    };
    const tell = async (all: readonly WatchedChange[], upTo: number): Promise<void> => {
      const changes = all.filter(({ change }) => !isFiller(change.key));
      if (changes.length > 0) await this.#tell(watcher, changes.map(eventOf), upTo, fragment);
      else if (progress) await this.#sendUpTo(upTo, { watch_id: id });
    };
    const watcher = new Watcher(this.#store, { id, place, wanted, after, previous, tell });
    this.#watchers.set(id.toString(), watcher);
    return watcher;
  }

  #idOf(asked: Long): Long {
    if (!asked.isZero()) return asked;
    while (this.#watchers.has(String(this.#nextId))) this.#nextId++;
    return Long.fromNumber(this.#nextId++);
  }

  async #follow(watcher: Watcher): Promise<void> {
    try {
      await watcher.follow();
    } catch (error) {
      const code = codeOf(error);
      if (code === "COMPACTED") await this.#endCompacted(watcher);
      else if (code === "NOT_PERMITTED")
        await this.#end(watcher, { compact_revision: 0, cancel_reason: this.#store.failureOf("Watch", error).details });
      else throw error;
    }
  }

  async #endCompacted(watcher: Watcher): Promise<void> {
    const compact_revision = await this.#store.compaction.firstRevision(this.#noTimeout);
    await this.#end(watcher, { compact_revision, cancel_reason: compacted().details });
  }

  async #end(watcher: Watcher, why: Pick<WatchResponse, "compact_revision" | "cancel_reason"> = {}): Promise<void> {
    watcher.close();
    if (!this.#isOpen(watcher)) return;
    this.#watchers.delete(watcher.id.toString());
    this.#told.delete(watcher.id.toString());
    this.#notified.delete(watcher.id.toString());
    await this.#send({ watch_id: watcher.id, canceled: true, ...why });
  }

  /** During any wait, the client may cancel a watch and give its id to a new one. */
  #isOpen(watcher: Watcher): boolean {
    return this.#watchers.get(watcher.id.toString()) === watcher;
  }

  async #cancel(id: Long): Promise<void> {
    const watcher = this.#watchers.get(id.toString());
    if (watcher) await this.#end(watcher);
  }

  /** Requests that arrive meanwhile share the next response: this one may be older than a write that preceded them. */
  async #answerProgress(): Promise<void> {
    this.#wantsProgress = true;
    if (this.#tellsProgress) return;
    this.#tellsProgress = true;
    try {
      while (this.#wantsProgress) {
        this.#wantsProgress = false;
        await this.#tellProgress();
      }
    } finally {
      this.#tellsProgress = false;
    }
  }

  /** Reports a revision up to which all watches of the call have sent their changes. */
  async #tellProgress(): Promise<void> {
    if (this.#watchers.size === 0) return;
    const newest = (await this.#store.history(this.#noTimeout)).revision;
    const watchers = [...this.#watchers.values()];
    // A watch that begins at a future revision has no progress yet, so there is no response.
    if (watchers.some(({ position }) => position > this.#store.revision)) return;
    await Promise.all(watchers.map((watcher) => (watcher.position < newest ? watcher.renew(newest) : undefined)));
    if (!this.#call.signal.aborted) await this.#sendProgress();
  }

  /** One response for all watches, unless a watch was already told a later revision than another has reached. */
  async #sendProgress(): Promise<void> {
    const reached = [...this.#watchers].map(([name, { id, position }]) => {
      const told = this.#told.get(name) ?? 0;
      return { name, id, told, revision: Math.max(told, position) };
    });
    if (reached.length === 0 || reached.some(({ revision }) => revision > this.#store.revision)) return;
    const common = reached.reduce((lowest, { revision }) => Math.min(lowest, revision), Number.POSITIVE_INFINITY);
    if (reached.some(({ told }) => told > common)) {
      await Promise.all(reached.map(({ id, revision }) => this.#sendUpTo(revision, { watch_id: id })));
      return;
    }
    for (const { name } of reached) this.#told.set(name, common);
    await this.#send({ header: this.#store.header(common), watch_id: NO_WATCH });
  }

  #notifyLater(): void {
    const notify = (): void => void this.#notify().catch(this.failure.reject);
    this.#notifying = this.#closed || this.#notified.size === 0 ? null : this.#store.after(NOTIFY_EVERY_MS, notify);
  }

  /** The cluster reports only progress that is new, but clients take a silent watch for a broken one. */
  async #notify(): Promise<void> {
    const sent: Promise<void>[] = [];
    for (const [name, wasAnswered] of this.#notified) {
      const { id, position } = this.#watchers.get(name) as Watcher;
      const revision = Math.max(this.#told.get(name) ?? 0, position);
      // Clients do not recognize a notification with revision 0, and a future revision is no progress.
      const hasProgress = revision > 0 && revision <= this.#store.revision;
      if (!wasAnswered && hasProgress) sent.push(this.#sendUpTo(revision, { watch_id: id }));
      this.#notified.set(name, false);
    }
    await Promise.all(sent);
    this.#notifyLater();
  }

  #sendUpTo(revision: number, answer: Omit<WatchResponse, "header">): Promise<void> {
    const name = answer.watch_id.toString();
    if (this.#watchers.has(name)) this.#told.set(name, revision);
    if (this.#notified.has(name)) this.#notified.set(name, true);
    return this.#send({ header: this.#store.header(revision), ...answer });
  }

  /** Splits large responses between revisions, and with `fragment` also within one. */
  async #tell(watcher: Watcher, events: readonly Event[], upTo: number, fragment: boolean): Promise<void> {
    let ready = Promise.resolve();
    for (let at = 0; at < events.length && this.#isOpen(watcher);) {
      const end = endOfAnswer(events, at, fragment);
      const last = events[end - 1]?.kv.mod_revision ?? upTo;
      const continues = last === events[end]?.kv.mod_revision;
      const revision = end === events.length ? upTo : last;
      // No await between the fragments of a revision, so that no other watch's response comes between them.
      ready = this.#sendUpTo(revision, {
        watch_id: watcher.id,
        events: events.slice(at, end),
        ...(continues ? { fragment: true } : {}),
      });
      if (!continues) await ready;
      at = end;
    }
  }

  #send(answer: Omit<WatchResponse, "header"> & Partial<WatchResponse>): Promise<void> {
    return this.#call.send({ header: this.#store.header(), ...answer });
  }
}

function eventOf({ change: { revision, ...entry }, previous }: WatchedChange): Event {
  const prev_kv = previous ? keyValueOf(previous) : undefined;
  if (entry.version === 0) return { type: EVENT.DELETE, kv: { key: entry.key, mod_revision: revision }, prev_kv };
  return { type: EVENT.PUT, kv: keyValueOf({ ...entry, modRevision: revision }), prev_kv };
}

function endOfAnswer(events: readonly Event[], from: number, fragment: boolean): number {
  let bytes = 0;
  for (let at = from; at < events.length; at++) {
    const event = events[at] as Event;
    bytes += bytesOf(event.kv) + bytesOf(event.prev_kv);
    const isSameRevision = event.kv.mod_revision === events[at - 1]?.kv.mod_revision;
    if (at > from && bytes > ANSWER_BYTES && (fragment || !isSameRevision)) return at;
  }
  return events.length;
}

function bytesOf(entry: KeyValue | undefined): number {
  return entry ? 32 + entry.key.length + (entry.value?.length ?? 0) : 0;
}
