/**
 * Reads keys, ranges and versions in pages of bounded size (docs/internals/store.md, "Reading"). The first entry of a
 * page may exceed the limit, so the client always makes progress.
 */
import { bytesOf, EMPTY, latin1, prefixEnd } from "../../../protocol/base/bytes.ts";
import { COUNTED_KEYS_MAX, PAGE_KEYS_MAX, RANGE_BYTES_MAX, RANGE_ENTRIES_MAX } from "../../../protocol/base/limits.ts";
import type { ResultOf } from "../../../protocol/store/commands.ts";
import type { NewestPage, PageAt, PageEntry } from "../../../protocol/store/flat-codec.ts";
import { folderOf } from "../../../protocol/store/key-ranges.ts";
import { STAMP_BYTES, type WireStamp, wireStamp } from "../../../protocol/store/stamp.ts";
import type {
  StoreCommandOf,
  StoreEntry,
  StoreResult,
  StoreResultOf,
  WireChange,
} from "../../../protocol/store/store-commands.ts";
import type { Scan, StoredChange, StoreHistory, Version } from "./contract.ts";
import type { Found, Overlay } from "./overlay.ts";
import { Refusal, refuse } from "./refusal.ts";
import type { Work } from "./work.ts";

/**
 * In a keys-only read, this fraction of an older version's value counts towards `RANGE_BYTES_MAX`, because the value is
 * loaded anyway.
 */
const OPENED_SHARE = 1 / 16;

export type StampedRead = StoreCommandOf<"getAt" | "rangeAt" | "childrenAt" | "versions">;

interface PageOptions {
  readonly at: number | undefined;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly keysMax: number;
  readonly folders?: Folders | undefined;
}

interface Folders {
  readonly delimiter: string;
  readonly prefixBytes: number;
}

export class Reads {
  readonly #view: Overlay;
  readonly #work: Work;
  /** During `stamped`: the stamps of the entries so far. */
  #stamps: WireStamp[] | null = null;

  constructor(view: Overlay, work: Work) {
    this.#view = view;
    this.#work = work;
  }

  stamped(command: StampedRead, history: StoreHistory): StoreResult {
    const stamps: WireStamp[] = [];
    this.#stamps = stamps;
    const withStamp = <T>(entry: T, at: number): T & WireStamp => ({ ...entry, ...(stamps[at] as WireStamp) });
    if (command.type === "getAt") {
      const { revision, entry } = this.getAt(command);
      return { type: "stampedEntryAt", revision, entry: entry && withStamp(entry, 0) };
    }
    if (command.type !== "versions") {
      const { revision, next, entries } = this.rangeAt(command);
      const stamped = entries.map((entry, at) => withStamp(inBytes(entry), at));
      return { type: "stampedPageAt", revision, next: next === null ? null : bytesOf(next), entries: stamped };
    }
    const page = this.versions(command, history);
    return { ...page, type: "stampedVersions", versions: page.versions.map(withStamp) };
  }

  get(command: StoreCommandOf<"get">): ResultOf<"found"> | ResultOf<"absent"> {
    const version = this.#view.find(latin1(command.key));
    if (!version) return { type: "absent", revision: this.#view.revision };
    const { createRevision, modRevision, version: count } = version;
    return { type: "found", value: this.#work.read(version), createRevision, modRevision, version: count };
  }

  getAt(command: StoreCommandOf<"getAt">): StoreResultOf<"entryAt"> {
    const at = this.#at(command.revision);
    const key = latin1(command.key);
    const version = this.#view.find(key, at);
    const entry = version && inBytes(this.#entry(key, version, this.#work.read(version)));
    return { type: "entryAt", revision: at ?? this.#view.revision, entry };
  }

  /** "" if the key had no lease, or did not exist. */
  leaseOf({ key, revision }: StoreCommandOf<"timeLeft">): string {
    const version = this.#view.find(latin1(key), this.#at(revision));
    if (!version) return "";
    this.#work.open(version);
    return version.lease;
  }

  /**
   * Reads one page. The client continues after the last entry, so keys are examined without a limit to avoid returning
   * an empty page.
   */
  range(command: StoreCommandOf<"range">): NewestPage {
    const { limit, keysOnly } = command;
    const { entries, next } = this.#page(scanOf(command), {
      at: undefined,
      limit,
      keysOnly,
      keysMax: Number.POSITIVE_INFINITY,
    });
    return { type: "page", revision: this.#view.revision, more: next !== null, entries };
  }

  rangeAt(command: StoreCommandOf<"rangeAt" | "childrenAt">): PageAt<string> {
    const { limit, keysOnly } = command;
    const at = this.#at(command.revision);
    const folders = command.type === "childrenAt" ? { ...command, delimiter: latin1(command.delimiter) } : undefined;
    const { entries, next } = this.#page(scanOf(command), { at, limit, keysOnly, keysMax: PAGE_KEYS_MAX, folders });
    return { type: "pageAt", revision: at ?? this.#view.revision, next, entries };
  }

  count(command: StoreCommandOf<"count">): StoreResultOf<"counted"> {
    const at = this.#at(command.revision);
    const keysMax = Math.min(COUNTED_KEYS_MAX, this.#work.keysLeft);
    const { scanned, count, next, searched = 0 } = this.#view.count(scanOf(command), { at, keysMax });
    // An empty range is answered even if the client is over its limit.
    if (scanned > 0) this.#work.scan(scanned);
    this.#work.search(searched);
    // The batch's limit has ended the count, so the next key is refused.
    if (next !== null && scanned < COUNTED_KEYS_MAX) this.#work.scan();
    return { type: "counted", revision: at ?? this.#view.revision, next: next === null ? null : bytesOf(next), count };
  }

  versions(command: StoreCommandOf<"versions">, history: StoreHistory): StoreResultOf<"versions"> {
    const { revision } = this.#view;
    const { below, keysOnly } = command;
    // The versions below `below` are complete only once that revision is reached.
    if (below > 0) this.#requireReached(below - 1);
    const limit = entriesOf(command.limit);
    const versions: WireChange[] = [];
    const page = (more: boolean): StoreResultOf<"versions"> => ({ type: "versions", revision, more, versions });
    let bytes = 0;
    for (const change of history.changesOf(latin1(command.key), below === 0 ? revision + 1 : below)) {
      if (versions.length === limit) return page(true);
      // Counted first: `#change` loads the whole entry, and a refused command must load nothing.
      const opened = keysOnly && change.version ? this.#open(change.version) : 0;
      const version = this.#change(change, keysOnly);
      bytes += version.key.length + (version.value?.length ?? 0) + opened * OPENED_SHARE + this.#stampBytes;
      if (versions.length > 0 && bytes > RANGE_BYTES_MAX) return page(true);
      this.#work.returned(change.key);
      this.#work.slowEntry();
      versions.push(version);
      this.#stamps?.push(wireStamp(change.stamp?.()));
    }
    return page(false);
  }

  #page(
    scan: Scan,
    { at, limit, keysOnly, keysMax, folders }: PageOptions,
  ): { entries: PageEntry<string>[]; next: string | null } {
    const entriesMax = entriesOf(limit);
    const entries: PageEntry<string>[] = [];
    let bytes = 0;
    let scanned = 0;
    let last: string | null = null;
    for (const [key, version] of folders ? this.#scanChildren(scan, at, folders) : this.#view.scanAll(scan, at)) {
      const next = scan.reverse ? last : key;
      if (scanned === keysMax) return { entries, next };
      scanned += 1;
      this.#work.visit(key);
      if (version) {
        if (entries.length === entriesMax) return { entries, next };
        const isFolder = folders !== undefined && folderOf(key, folders.delimiter, folders.prefixBytes) !== null;
        const value = keysOnly || isFolder ? null : this.#work.read(version);
        bytes += key.length + (value?.length ?? this.#open(version) * OPENED_SHARE) + this.#stampBytes;
        if (entries.length > 0 && bytes > RANGE_BYTES_MAX) return { entries, next };
        this.#work.returned(key);
        if (isFolder || this.#stamps) this.#work.slowEntry();
        entries.push(this.#entry(key, version, value));
      }
      last = key;
    }
    return { entries, next: null };
  }

  /** Skips the rest of a folder after its first key that exists at the revision. */
  *#scanChildren({ from, to }: Scan, at: number | undefined, { delimiter, prefixBytes }: Folders): Iterable<Found> {
    for (let next: string | null = from; next !== null && (to === null || next < to);) {
      const rest = this.#view.scanAll({ from: next, to, reverse: false }, at);
      next = null;
      for (const found of rest) {
        yield found;
        const folder = found[1] && folderOf(found[0], delimiter, prefixBytes);
        if (folder === null) continue;
        next = prefixEnd(folder);
        break;
      }
    }
  }

  get #stampBytes(): number {
    return this.#stamps ? STAMP_BYTES : 0;
  }

  /**
   * Counts the bytes loaded by a keys-only read. If stamps are requested, even the newest version's entry must be
   * loaded.
   */
  #open(version: Version): number {
    return this.#stamps ? this.#work.read(version).length : this.#work.open(version);
  }

  /** Returns undefined for the newest state. @throws Refusal if the revision cannot be read */
  #at(revision: number): number | undefined {
    if (revision === 0) return undefined;
    this.#requireReached(revision);
    const { compacted } = this.#view;
    if (revision < compacted) throw new Refusal({ type: "compacted", oldest: compacted });
    return revision;
  }

  #requireReached(revision: number): void {
    const { committed } = this.#view;
    if (revision <= committed) return;
    refuse("FUTURE_REVISION", `the store is at revision ${committed}, and has not reached ${revision}`);
  }

  #entry(key: string, version: Version, value: Uint8Array | null): PageEntry<string> {
    const { createRevision, modRevision, version: count, lease } = version;
    this.#stamps?.push(wireStamp(version.stamp?.()));
    return { key, value, createRevision, modRevision, version: count, lease };
  }

  #change({ key, revision, version }: StoredChange, keysOnly: boolean): WireChange {
    if (!version) return { key: bytesOf(key), revision, value: null, createRevision: 0, version: 0, lease: EMPTY };
    const value = keysOnly ? null : this.#work.read(version);
    const { createRevision, version: count, lease } = version;
    return { key: bytesOf(key), revision, value, createRevision, version: count, lease: bytesOf(lease) };
  }
}

function inBytes({ key, value, createRevision, modRevision, version, lease }: PageEntry<string>): StoreEntry {
  return {
    key: bytesOf(key),
    value,
    createRevision,
    modRevision,
    version,
    lease: lease === "" ? EMPTY : bytesOf(lease),
  };
}

function entriesOf(limit: number): number {
  return limit === 0 ? RANGE_ENTRIES_MAX : Math.min(limit, RANGE_ENTRIES_MAX);
}

export function scanOf(range: {
  readonly from: Uint8Array;
  readonly to: Uint8Array | null;
  readonly reverse?: boolean;
}): Scan {
  const { from, to, reverse = false } = range;
  return { from: latin1(from), to: to === null ? null : latin1(to), reverse };
}
