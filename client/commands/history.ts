/** Reads a key, its history, several keys at one revision, the limits of the history, and the level. */

import { hasCode } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommandOf, StoreResult } from "../../protocol/store/store-commands.ts";
import { readRevisionOf } from "../base/arguments.ts";
import type { Entry, GetOptions, HistoryOptions, HistoryState, Key, ReadOptions } from "../base/kv-types.ts";
import { expected, requireResult, unexpected } from "../base/results.ts";
import { type LeaseOption, WITH_LEASES } from "../base/with-leases.ts";
import type { Commands } from "./commands.ts";
import { changeOf, entryOf, withWriter } from "./decoding.ts";
import { ownersOf } from "./owners.ts";
import { foundOf, type Scope, type WireEntry } from "./scope.ts";
import { readStamped } from "./stamps.ts";
import { addTimeLeft } from "./time-left.ts";
import type { Deletion, KeyPut, Put } from "./watch-types.ts";

export async function* versionsOf<T>(
  commands: Commands,
  scope: Scope<T>,
  key: Key,
  options: HistoryOptions,
): AsyncGenerator<Put<T> | KeyPut | Deletion, void, undefined> {
  const { limit = Number.POSITIVE_INFINITY, before, keysOnly = false } = options;
  let left = limit;
  let below = Number(before ?? 0);
  // No version precedes revision 1, and 0 would mean "from the newest" on the wire.
  if (before !== undefined && below <= 1) return;
  while (left > 0) {
    const size = Math.min(left, RANGE_ENTRIES_MAX);
    const page = await readStamped(
      commands,
      options,
      () => ({ type: "versions", key: scope.key(key), below, limit: size, keysOnly }) as const,
      expected("versions"),
    );
    for (const version of page.versions) {
      let change: ReturnType<typeof changeOf<T>>;
      try {
        change = changeOf(scope, version, options);
      } catch (error) {
        throw await withWriter(commands, scope, error, options);
      }
      if (change === null) continue;
      left--;
      yield change;
    }
    if (!page.more) return;
    const oldest = page.versions.at(-1);
    if (oldest === undefined) throw unexpected("an empty page that is not the last");
    below = oldest.revision;
  }
}

export function getAtCommand(scope: Scope<unknown>, key: Key, revision: number): StoreCommandOf<"getAt"> {
  return { type: "getAt", key: scope.key(key), revision };
}

export const entryAtOf = expected("entryAt");

export function getEntry<T>(
  commands: Commands,
  scope: Scope<T>,
  key: Key,
  options: GetOptions & LeaseOption,
): Promise<Entry<T> | null> {
  const get = () => ({ type: "get", key: scope.key(key) }) as const;
  const addsFields = options.stamps || options.owner || options.timeLeft || options[WITH_LEASES];
  if (options.revision === undefined && !addsFields && options.onInvalid === undefined) {
    return commands.read(options, get, (result, command) => foundOf(scope, key, command.key, result));
  }
  const getAt = () => getAtCommand(scope, key, readRevisionOf(options.revision));
  return readStamped(commands, options, options.revision === undefined ? get : getAt, (result) => {
    if (result.type === "entryAt") return { revision: result.revision, wires: [result.entry] };
    const wire = result.type === "absent" ? null : { ...expected("found")(result), key: scope.key(key) };
    return { revision: 0, wires: [wire] };
  }).then(async (read) => (await entriesOf(commands, scope, read, options))[0] ?? null);
}

async function entriesOf<T>(
  commands: Commands,
  scope: Scope<T>,
  { revision, wires }: { readonly revision: number; readonly wires: readonly (WireEntry | null)[] },
  { stamps, owner, onInvalid, ...options }: GetOptions,
): Promise<(Entry<T> | null)[]> {
  try {
    const entries = wires.map(
      (wire) => wire && (entryOf(scope, wire, { ...options, stamps, owner, onInvalid }) as Entry<T> | null),
    );
    if (owner) await ownersOf(commands, scope, options)(entries);
    if (options.timeLeft) await addTimeLeft(commands, scope, { revision, wires, entries }, options);
    return entries;
  } catch (error) {
    throw await withWriter(commands, scope, error, options);
  }
}

/**
 * The reads share a request, so they normally see one revision. A read that saw an older revision is repeated at the
 * newest.
 */
export async function getMany<T>(
  commands: Commands,
  scope: Scope<T>,
  keys: readonly Key[],
  options: GetOptions,
): Promise<(Entry<T> | null)[]> {
  const asked = readRevisionOf(options.revision);
  const readAt = (key: Key, revision: number) =>
    readStamped(commands, options, () => getAtCommand(scope, key, revision), entryAtOf);
  const read = await Promise.all(keys.map((key) => readAt(key, asked)));
  const newest = read.reduce((highest, { revision }) => Math.max(highest, revision), 0);
  const same = await Promise.all(
    read.map((each, index) => (each.revision === newest ? each : readAt(keys[index] as Key, newest))),
  );
  return entriesOf(commands, scope, { revision: newest, wires: same.map(({ entry }) => entry) }, options);
}

export async function levelOf(commands: Commands, options: ReadOptions): Promise<number> {
  try {
    return await commands.read(
      options,
      () => ({ type: "level" }) as const,
      (result) => requireResult("level", result).level,
    );
  } catch (error) {
    if (hasCode(error, "LEVEL_TOO_LOW")) return 0;
    throw error;
  }
}

export function oldestOf(result: StoreResult): bigint {
  return BigInt(requireResult("compacted", result).oldest);
}

export function historyStateOf(result: StoreResult): HistoryState {
  const { revision, oldest, seconds, changes, bytes } = requireResult("history", result);
  return asResult({ revision: BigInt(revision), oldest: BigInt(oldest), seconds, changes, bytes });
}
