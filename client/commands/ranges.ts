/**
 * Reads and deletes ranges. All pages show the revision of the first, except below level 2, where the store keeps no
 * history.
 */
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import type { ResultOf } from "../../protocol/store/commands.ts";
import type { StoreCommandOf, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { AT, continuationKey, countOf, readRevisionOf } from "../base/arguments.ts";
import type {
  Bounds,
  CountOptions,
  DeletedRange,
  Entry,
  Key,
  KeyEntry,
  Page,
  PageOptions,
  ScanOptions,
  WriteOptions,
} from "../base/kv-types.ts";
import { refusal, unexpected } from "../base/results.ts";
import type { Commands } from "./commands.ts";
import type { Scope } from "./scope.ts";
import { readStamped, withStamp } from "./stamps.ts";

type AnyPage<T> = Page<KeyEntry | Entry<T>>;

/** Uses `rangeAt` only if a revision is given, because levels below 2 do not support it. */
export function pageCommand(
  scope: Scope<unknown>,
  options: PageOptions,
): StoreCommandOf<"range"> | StoreCommandOf<"rangeAt"> {
  const { limit = 0, reverse = false, keysOnly = false, continuation } = options;
  let bounds = scope.range(options);
  if (continuation !== undefined) {
    const { key, at } = continuationKey(continuation);
    bounds = scope.after(bounds, at || reverse ? key : new Uint8Array([...key, 0]), reverse);
  }
  const revision = readRevisionOf(options.revision);
  const page = { ...bounds, limit: Math.min(countOf(limit, "limit"), RANGE_ENTRIES_MAX), reverse, keysOnly };
  return revision === 0 ? { type: "range", ...page } : { type: "rangeAt", ...page, revision };
}

export function pageOf<T>(
  scope: Scope<T>,
  options: Pick<PageOptions, "keysOnly" | "reverse" | "stamps">,
  result: StoreResult,
): AnyPage<T> {
  if (result.type !== "page" && result.type !== "pageAt") throw refusal(result);
  const { keysOnly, reverse } = options;
  const entries: (KeyEntry | Entry<T>)[] = [];
  for (const entry of result.entries)
    entries.push(withStamp(keysOnly ? scope.keyEntry(entry) : scope.entry(entry), entry, options));
  const continuation = result.type === "page" ? afterLast(scope, result) : from(scope, result, reverse === true);
  return { entries, revision: BigInt(result.revision), continuation };
}

function afterLast(scope: Scope<unknown>, { more, entries }: ResultOf<"page">): string | null {
  const last = entries.at(-1);
  if (more && last === undefined) throw unexpected("an empty page that is not the last");
  return more && last ? hex(scope.seen(last.key)) : null;
}

function from(scope: Scope<unknown>, { next }: StoreResultOf<"pageAt">, reverse: boolean): string | null {
  return next && `${reverse ? "" : AT}${hex(scope.seen(next))}`;
}

export function readPage<T>(commands: Commands, scope: Scope<T>, options: PageOptions): Promise<AnyPage<T>> {
  return readStamped(
    commands,
    options,
    () => pageCommand(scope, options),
    (result) => pageOf(scope, options, result),
  );
}

export async function* readRange<T>(
  commands: Commands,
  scope: Scope<T>,
  options: ScanOptions,
): AsyncGenerator<KeyEntry | Entry<T>, void, undefined> {
  const { pageSize = 0, limit = Number.POSITIVE_INFINITY, ...rest } = options;
  let left = countOf(limit, "limit");
  countOf(pageSize, "pageSize");
  let { revision } = options;
  let continuation: string | undefined;
  let hasHistory = true;
  while (left > 0) {
    const asked = { ...rest, limit: Math.min(left, pageSize > 0 ? pageSize : RANGE_ENTRIES_MAX), continuation };
    let page: AnyPage<T>;
    try {
      page = await readPage(commands, scope, { ...asked, revision });
    } catch (error) {
      const isBelow = error instanceof QuorateError && error.code === "LEVEL_TOO_LOW";
      if (!isBelow || options.revision !== undefined) throw error;
      hasHistory = false;
      page = await readPage(commands, scope, asked);
    }
    yield* page.entries;
    left -= page.entries.length;
    if (page.continuation === null) return;
    continuation = page.continuation;
    revision = hasHistory ? (revision ?? page.revision) : undefined;
  }
}

export function countCommand(scope: Scope<unknown>, options: CountOptions): StoreCommandOf<"count"> {
  return { type: "count", ...scope.range(options), revision: readRevisionOf(options.revision) };
}

export function countedOf(result: StoreResult): StoreResultOf<"counted"> {
  if (result.type !== "counted") throw refusal(result);
  return result;
}

export async function countKeys(commands: Commands, scope: Scope<unknown>, options: CountOptions): Promise<number> {
  let count = 0;
  let rest: { from?: Uint8Array; revision?: number } = {};
  for (;;) {
    const counted = await commands.read(options, () => ({ ...countCommand(scope, options), ...rest }), countedOf);
    count += counted.count;
    if (counted.next === null) return count;
    rest = { from: counted.next, revision: counted.revision };
  }
}

export function deleteRangeCommand(scope: Scope<unknown>, bounds: Bounds): StoreCommandOf<"deleteRange"> {
  return { type: "deleteRange", ...scope.range(bounds) };
}

export function deletedRangeOf(result: StoreResult): StoreResultOf<"deletedRange"> {
  if (result.type !== "deletedRange") throw refusal(result);
  return result;
}

/** Sends as many commands as needed, because each deletes a limited number of keys. */
export async function deletePrefix(
  commands: Commands,
  scope: Scope<unknown>,
  prefix: Key,
  options: WriteOptions,
): Promise<DeletedRange> {
  let deleted = 0;
  let rest: { from?: Uint8Array } = {};
  for (;;) {
    const command = () => ({ ...deleteRangeCommand(scope, { prefix }), ...rest });
    const result = await commands.write(options, command, deletedRangeOf);
    deleted += result.deleted;
    if (result.next === null) return { deleted, revision: BigInt(result.revision) };
    rest = { from: result.next };
  }
}
