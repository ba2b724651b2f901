/** `Kv.watch`: reads the options, and converts proven changes for the caller (docs/internals/store.md, "Watches"). */

import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { rangeOfKey } from "../../protocol/store/key-ranges.ts";
import type { StoreCommandOf, StoreResultOf, WireChange } from "../../protocol/store/store-commands.ts";
import { aborted, onAbort } from "../base/cancelling.ts";
import { guarded } from "../base/quorum-news.ts";
import { requireResult, unexpected } from "../base/results.ts";
import { compacted, isCompacted } from "../watch/ending.ts";
import { type Commands, IMMUTABLE, type PagedReadOptions } from "./commands.ts";
import { changeOf, entryOf, withWriter } from "./decoding.ts";
import { needsStamps } from "./invalid.ts";
import type { Scope, WireEntry, WireRange } from "./scope.ts";
import { readStamped } from "./stamps.ts";
import { WatchSource } from "./watch-source.ts";
import type { Change, Progress, RevisionChanges, WatchOptions } from "./watch-types.ts";

/** How many previous entries are fetched at once; few, because each may be large. */
const TOLD_AT_ONCE = 64;

/**
 * Reads the revision after which a watch without a position begins. A generator would do so only when its loop starts,
 * and miss what was written since the call.
 */
export function beginWatch(commands: Commands, scope: Scope<unknown>, options: WatchOptions): Begun {
  if (options.fromRevision !== undefined || options.initial) return undefined;
  const begun = Promise.try(() => newest(commands, rangeOf(scope, options), options.signal));
  // The loop reports a failure.
  begun.catch(() => undefined);
  return begun;
}

type Begun = Promise<number> | undefined;

export async function* watch<T, O extends WatchOptions>(
  commands: Commands,
  scope: Scope<T>,
  options: O,
  { endsRevisions = false, begun }: { readonly endsRevisions?: boolean; readonly begun?: Begun } = {},
): AsyncGenerator<Change<T, O>, void, undefined> {
  const { puts = true, deletes = true, keysOnly = false, progress = false, fromRevision, onInvalid, signal } = options;
  checkOptions(options);
  const range = rangeOf(scope, options);
  const stamps = needsStamps(options);
  const after =
    fromRevision === undefined
      ? await (begun ? unlessAborted(begun, signal) : newest(commands, range, signal))
      : Number(fromRevision) - 1;
  const source = new WatchSource(commands, { ranges: [range], puts, deletes, keysOnly, stamps }, after);
  const end = (error: unknown): void => source.end(error);
  const forget = onAbort(signal, () => end(aborted(signal)));
  const deafen = source.onQuorum(guarded(options.onQuorum, end));
  if (options.onLag) source.onLag(options.onLag);
  // The compiler cannot derive the type of a change from the options.
  const told = (change: object) => change as unknown as Change<T, O>;
  // A second listing would not report the deletion of a key that the caller has from the first.
  let mayRestart = Boolean(options.initial);
  try {
    if (options.initial) {
      const existing = readExisting(commands, { range, revision: after, keysOnly, stamps, signal: source.ended });
      for await (const put of existing) {
        const valid = toldOf(scope, put, options, options.previous ? null : undefined);
        if (!valid) continue;
        mayRestart = false;
        yield told(valid);
      }
      mayRestart = false;
    }
    if (progress) yield told(progressAt(after));
    for (;;) {
      const { upTo, changes } = await source.next();
      const deleted = deletedPuts(options.previous ? changes : []);
      for (let at = 0; at < changes.length; at += TOLD_AT_ONCE) {
        const some = changes.slice(at, at + TOLD_AT_ONCE);
        const entries = options.previous ? await entriesBefore(commands, some, { deleted, stamps, signal }) : [];
        for (const [index, change] of some.entries()) {
          if (signal?.aborted) throw aborted(signal);
          // The revision before is complete, even if this change turns out to be invalid.
          const last = changes[at + index - 1]?.revision ?? change.revision;
          if (endsRevisions && last < change.revision) yield told(progressAt(last));
          const entry = entries[index];
          // The key was created and deleted in one transaction, and this watch skips puts.
          if (entry === null && change.version === 0) continue;
          const valid = toldOf(scope, change, options, entry);
          if (valid) yield told(valid);
        }
      }
      // Report progress now, because the replicas may not report this revision again.
      if (endsRevisions || (progress && (onInvalid || upTo > (changes.at(-1)?.revision ?? 0))))
        yield told(progressAt(upTo));
    }
  } catch (error) {
    if (!(mayRestart && isCompacted(error))) throw await explain(commands, scope, error, signal);
  } finally {
    forget();
    deafen();
    source.close();
  }
  // The revision was compacted before the first key was delivered.
  yield* watch(commands, scope, options);
}

function checkOptions(options: WatchOptions): void {
  if (options.puts === false && options.deletes === false)
    throw new QuorateError("INVALID_ARGUMENT", "the watch would report nothing: puts and deletes are both false");
  if (options.initial) checkInitial(options);
}

function unlessAborted<R>(work: Promise<R>, signal: AbortSignal | undefined): Promise<R> {
  return new Promise((resolve, reject) => {
    const forget = onAbort(signal, () => reject(aborted(signal)));
    work.finally(forget).then(resolve, reject);
  });
}

/** Adds what the error of a watch lacks: the writer of an invalid value, or the oldest revision. */
async function explain(
  commands: Commands,
  scope: Scope<unknown>,
  error: unknown,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  if (!isCompacted(error) || error.detail.oldest !== undefined) return withWriter(commands, scope, error, { signal });
  const known = await oldest(commands, signal).catch((failure: unknown) => {
    if (signal?.aborted) throw failure;
    return null;
  });
  return compacted(known);
}

/**
 * Groups the changes of a watch by revision. The replicas prove only whole revisions, and a `Progress` follows each
 * group of them.
 */
export async function* watchRevisions<T, O extends WatchOptions>(
  commands: Commands,
  scope: Scope<T>,
  options: O,
  begun?: Begun,
): AsyncGenerator<RevisionChanges<T, O>, void, undefined> {
  // The existing keys would be one group of unbounded size.
  if (options.initial)
    throw new QuorateError("INVALID_ARGUMENT", "watchRevisions() does not support initial; use watch() or cache()");
  let revision = -1n;
  let changes: Change<T>[] = [];
  const group = () => {
    const own = { revision, changes };
    changes = [];
    return asResult(own) as unknown as RevisionChanges<T, O>;
  };
  for await (const told of watch(commands, scope, options, { endsRevisions: true, begun })) {
    const change = told as Change<T> | Progress;
    const isNew = change.revision > revision;
    if (changes.length > 0 && (isNew || change.type === "progress")) yield group();
    revision = change.revision;
    if (change.type !== "progress") changes.push(change);
    else if (options.progress && isNew) yield group();
  }
}

function rangeOf(scope: Scope<unknown>, { key, ...bounds }: WatchOptions) {
  if (key === undefined) return scope.range(bounds);
  const only = scope.key(key);
  return { from: only, to: bytesOf(rangeOfKey(latin1(only)).to ?? "") };
}

const LINEARIZABLE = { consistency: "linearizable" } as const;

/** Reads the revision through the watched range, so that no other rights are needed. */
function newest(
  commands: Commands,
  range: ReturnType<typeof rangeOf>,
  signal: AbortSignal | undefined,
): Promise<number> {
  return commands.read(
    { ...LINEARIZABLE, signal },
    () => ({ type: "range", ...range, limit: 1, reverse: false, keysOnly: true }) as const,
    (result) => requireResult("page", result).revision,
  );
}

function oldest(commands: Commands, signal: AbortSignal | undefined): Promise<number> {
  return commands.read(
    { ...LINEARIZABLE, signal },
    () => ({ type: "history" }) as const,
    (result) => requireResult("history", result).oldest,
  );
}

/**
 * Maps each deletion to an earlier put of that key in the same transaction (possible from level 4). No read can return
 * that put.
 */
function deletedPuts(changes: readonly WireChange[]): ReadonlyMap<WireChange, WireChange> {
  const puts = new Map<string, WireChange>();
  const deleted = new Map<WireChange, WireChange>();
  for (const change of changes) {
    const key = latin1(change.key);
    const put = puts.get(key);
    if (change.version > 0) puts.set(key, change);
    else if (put?.revision === change.revision) deleted.set(change, put);
  }
  return deleted;
}

type Reading = Pick<WatchOptions, "stamps" | "signal">;

function entriesBefore(
  commands: Commands,
  changes: readonly WireChange[],
  { deleted, ...how }: Reading & { deleted: ReadonlyMap<WireChange, WireChange> },
): Promise<(WireEntry | null)[]> {
  return Promise.all(
    changes.map((change) => {
      const put = deleted.get(change);
      return put ? { ...put, modRevision: put.revision } : entryBefore(commands, change, how);
    }),
  );
}

/** Null if the change's transaction created the key. */
async function entryBefore(
  commands: Commands,
  { key, revision, version }: WireChange,
  { stamps, signal }: Reading,
): Promise<WireEntry | null> {
  if (version === 1) return null;
  const entry = await readStamped(
    commands,
    { ...LINEARIZABLE, timeoutMs: Number.POSITIVE_INFINITY, stamps, signal },
    () => ({ type: "getAt", key, revision: revision - 1 }) as const,
    (result) => {
      if (result.type === "compacted") throw compacted(result.oldest);
      return requireResult("entryAt", result).entry;
    },
  );
  if (entry === null && version > 0) throw unexpected("a change without its previous entry");
  return entry;
}

function progressAt(upTo: number): object {
  const type = "progress";
  return asResult({ type, revision: BigInt(upTo) });
}

/** `entry` is the previous entry: null if there was none, undefined if not requested. */
function toldOf<T>(
  scope: Scope<T>,
  change: WireChange,
  options: WatchOptions,
  entry?: WireEntry | null,
): object | null {
  if (entry === undefined) return changeOf(scope, change, options);
  const { keysOnly, stamps } = options;
  // A function hears of an invalid value once, when it is written.
  const onInvalid = typeof options.onInvalid === "function" ? "skip" : options.onInvalid;
  return changeOf(scope, change, options, {
    previous: entry && entryOf(scope, entry, { keysOnly, stamps, onInvalid }),
  });
}

interface Existing {
  readonly range: WireRange;
  readonly revision: number;
  readonly keysOnly: boolean;
  readonly stamps: boolean;
  readonly signal: AbortSignal;
}

/** @throws QuorateError INVALID_ARGUMENT if an option contradicts `initial` */
function checkInitial({ fromRevision, puts = true }: WatchOptions): void {
  if (fromRevision !== undefined) throw new QuorateError("INVALID_ARGUMENT", "specify either initial or fromRevision");
  if (!puts) throw new QuorateError("INVALID_ARGUMENT", "initial returns the existing keys as puts, but puts is false");
}

/**
 * Reads the existing keys for a watch with `initial` (docs/internals/store.md, "Watches"). Invariants:
 * 1. All pages show the revision after which the watch's changes begin, so no write is missed or delivered twice.
 * 2. Only one page is held; the next is read when the caller asks for it.
 * Yields the last put of each key. Like the rest of a watch, it waits through outages. @throws the signal's reason
 */
async function* readExisting(
  commands: Commands,
  { range, revision, keysOnly, stamps, signal }: Existing,
): AsyncGenerator<WireChange, void, undefined> {
  // The store was empty, and a read would take 0 for the newest revision.
  if (revision === 0) return;
  const readPage = (from: Uint8Array): Promise<StoreResultOf<"pageAt">> => {
    const page = { from, to: range.to, limit: RANGE_ENTRIES_MAX, reverse: false, keysOnly };
    const command: StoreCommandOf<"rangeAt"> = { type: "rangeAt", revision, ...page };
    const how: PagedReadOptions = { consistency: "linearizable", [IMMUTABLE]: from !== range.from };
    return readStamped(
      commands,
      { timeoutMs: Number.POSITIVE_INFINITY, stamps, signal, ...how },
      () => command,
      (result) => {
        if (result.type === "compacted") throw compactedMeanwhile(result.oldest);
        return requireResult("pageAt", result);
      },
    );
  };
  for (let from: Uint8Array | null = range.from; from !== null;) {
    const page: StoreResultOf<"pageAt"> = await readPage(from).finally(() => signal.throwIfAborted());
    for (const entry of page.entries) {
      yield { revision: entry.modRevision, ...entry };
      signal.throwIfAborted();
    }
    from = page.next;
  }
}

function compactedMeanwhile(oldest: number): QuorateError {
  const message = "the history was compacted while the watch read the existing keys; discard them, and start it again";
  return new QuorateError("COMPACTED", message, { oldest: BigInt(oldest) });
}
