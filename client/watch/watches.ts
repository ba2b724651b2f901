/**
 * Assigns a session's watches to streams, and routes verified replies to the streams (docs/internals/store.md,
 * "Watches"). Invariants:
 * 1. A stream gets only verified replies, and only from members of the newest known view.
 * 2. A watch has at most one stream. It has none while its reader is too slow.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { WATCH_RANGES_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { encodeStoreCommand, type StoreCommand } from "../../protocol/store/store-commands.ts";
import type { Clock } from "../base/ports.ts";
import type { QuorumNews } from "../base/quorum-news.ts";
import type { Replicas } from "../connections/replicas.ts";
import type { Requests } from "../requests/requests.ts";
import type { LoneRequest, Sender } from "../requests/sender.ts";
import { Feed } from "./feed.ts";
import { groupsOf, type Watch } from "./groups.ts";
import { SharedStream } from "./shared-stream.ts";
import type { Post, Stream, Wanted } from "./stream.ts";

/** How often busy streams are merged. */
const MERGE_EVERY_MS = 1_000;
/** Interval at which the limit on watches per stream doubles, since the replicas may have capacity again. */
const GROW_MS = 60_000;

export interface WatchesOptions {
  readonly clock: Clock;
  readonly crypto: Crypto;
  readonly replicas: Replicas;
  readonly sender: Sender;
  readonly requests: Requests;
  /** Detects a rollback of the cluster, after which a watch would silently miss changes. */
  readonly floor: { readonly error: QuorateError | null; readonly revision: number; raise(revision: number): void };
}

export interface Subscription {
  readonly feed: Feed;
  /** Says whether a quorum serves this watch. */
  readonly news: QuorumNews;
  /** Sets the function that is told the stream's lag at each check of the connections. */
  onLag(listener: (lagMs: number) => void): void;
  close(): void;
}

export class Watches implements Post {
  readonly #options: WatchesOptions;
  readonly #watches = new Map<Watch, SharedStream | null>();
  readonly #streams = new Set<SharedStream>();
  /** Watches to assign to streams at the end of this pass of the event loop. */
  readonly #joining = new Set<Watch>();
  #mergedAt = 0;
  #grownAt = 0;
  /** Streams, keyed by member position and request digest. */
  readonly #waiting = new Map<string, Stream>();
  /** Whether watch requests are signed. One replica's demand is enough, because signing them is cheap. */
  #signed = false;

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  /** @throws QuorateError BUSY, REFUSED, CLUSTER_MISMATCH */
  open(wanted: Wanted, after: number): Subscription {
    const ending = this.#options.replicas.ending ?? this.#options.floor.error;
    if (ending) throw ending;
    if (this.#watches.size >= WATCH_RANGES_MAX) {
      const message = `this connection already has ${WATCH_RANGES_MAX} watches; cancel some, or watch a common prefix`;
      throw new QuorateError("BUSY", message);
    }
    const feed = new Feed(() => this.#join(watch));
    const news = this.#options.replicas.news.copy();
    const watch: Watch = { wanted, feed, news, after, groupMax: WATCH_RANGES_MAX };
    this.#watches.set(watch, null);
    this.#join(watch);
    const close = (): void => {
      this.#leave(watch);
      this.#watches.delete(watch);
    };
    const onLag: Subscription["onLag"] = (listener) => {
      watch.onLag = listener;
    };
    return { feed, news, onLag, close };
  }

  /** Tells each watch its lag, and whether a quorum serves it, which open connections do not show. */
  tick(stepMs: number, whyNoQuorum: string | null): void {
    const { revision } = this.#options.floor;
    for (const { stream } of this.#streams) stream.measureLag(stepMs);
    for (const [watch, shared] of [...this.#watches]) {
      watch.news.look(stepMs, whyNoQuorum ?? shared?.stream.whyUnserved(revision) ?? null);
      // A listener may have closed the watch.
      if (shared && this.#watches.has(watch)) watch.onLag?.(shared.stream.lagMs);
    }
  }

  /** Does nothing if the watch is closed or has a stream. */
  #join(watch: Watch): void {
    if (this.#watches.get(watch) !== null) return;
    if (this.#joining.size === 0) this.#options.clock.turnEnd(this.#arrange);
    this.#joining.add(watch);
  }

  readonly #arrange = (): void => {
    const groups = groupsOf(this.#joining);
    this.#joining.clear();
    for (const watches of groups) {
      const stream = new SharedStream({
        ...this.#options,
        post: this,
        watches,
        onDelivered: this.#delivered,
        onEnded: this.#ended,
      });
      this.#streams.add(stream);
      for (const watch of watches) this.#watches.set(watch, stream);
      stream.stream.begin();
    }
  };

  #leave(watch: Watch): void {
    this.#joining.delete(watch);
    const stream = this.#watches.get(watch);
    if (!stream) return;
    this.#watches.set(watch, null);
    stream.remove(watch);
    if (stream.isWasteful) this.#release(stream);
  }

  #release(stream: SharedStream): void {
    this.#streams.delete(stream);
    stream.stream.close();
    for (const watch of stream.present()) {
      this.#watches.set(watch, null);
      this.#join(watch);
    }
  }

  readonly #delivered = (stream: SharedStream, watches: Iterable<Watch>): void => {
    for (const watch of watches) if (watch.feed.full) this.#leave(watch);
    if (stream.isWasteful && this.#streams.has(stream)) this.#release(stream);
    const now = this.#options.clock.monotonicMs();
    if (now >= this.#mergedAt + MERGE_EVERY_MS) this.#merge(now);
  };

  #merge(now: number): void {
    const seconds = (now - this.#mergedAt) / 1_000;
    this.#mergedAt = now;
    if (now >= this.#grownAt + GROW_MS) {
      this.#grownAt = now;
      for (const watch of this.#watches.keys()) watch.groupMax = Math.min(WATCH_RANGES_MAX, 2 * watch.groupMax);
    }
    const busy = [...this.#streams].filter((stream) => stream.wasBusy(seconds));
    if (busy.length < 2 || groupsOf(busy.flatMap((stream) => stream.present())).length >= busy.length) return;
    for (const stream of busy) this.#release(stream);
  }

  /** The error may concern only one watch of a shared stream, so halve the group until that watch is alone. */
  readonly #ended = (stream: SharedStream, error: QuorateError): void => {
    const watches = stream.present();
    this.#release(stream);
    if (watches.length > 1) {
      for (const watch of watches) watch.groupMax = Math.ceil(watches.length / 2);
      return;
    }
    const unused = [...this.#streams].filter((other) => other.isPartlyUnused);
    if (error.code === "REFUSED" && unused.length > 0) {
      // Closed watches still count toward the replicas' limit. Releasing them may make room for this one.
      for (const other of unused) this.#release(other);
      return;
    }
    for (const watch of watches) this.#fail(watch, error);
  };

  #fail(watch: Watch, error: unknown): void {
    this.#leave(watch);
    this.#watches.delete(watch);
    watch.feed.fail(error);
  }

  build(command: StoreCommand): LoneRequest {
    const { sender, requests } = this.#options;
    return sender.buildAlone(encodeStoreCommand(command), { ...requests.nextAlone(), signed: this.#signed });
  }

  send(
    request: LoneRequest,
    { position, sender, stream }: { position: number; sender: number; stream: Stream | null },
  ) {
    if (stream) this.#waiting.set(`${position} ${request.digest}`, stream);
    this.#options.sender.transmitAlone(request, position, sender);
  }

  forget(position: number, digest: Digest): void {
    this.#waiting.delete(`${position} ${digest}`);
  }

  sign(): void {
    this.#signed = true;
  }

  /** Returns whether the reply belongs to a watch. */
  receive(position: number, reply: Reply): boolean {
    if (this.#waiting.size === 0) return false;
    const stream = this.#waiting.get(`${position} ${reply.requestDigest}`);
    if (stream === undefined) return false;
    const { view, connections } = this.#options.replicas;
    const connection = connections[position];
    if (!connection?.authenticates(reply)) return true;
    if (reply.view > view.id) connection.onNamedView(reply.view);
    if (reply.view === view.id) stream.receive(position, reply);
    this.#options.floor.raise(stream.reached);
    return true;
  }

  connected(position: number): void {
    for (const { stream } of this.#streams) stream.connected(position);
  }

  /** If the replicas refuse this client or were replaced, all watches end. */
  disconnected(position: number): void {
    const error = this.#watches.size === 0 ? null : this.#options.replicas.ending;
    if (error) this.fail(error);
    else for (const { stream } of this.#streams) stream.disconnected(position);
  }

  viewChanged(): void {
    this.#waiting.clear();
    for (const { stream } of this.#streams) stream.begin();
  }

  fail(error: unknown): void {
    for (const watch of [...this.#watches.keys()]) this.#fail(watch, error);
  }
}
