/** A store with a Map as its disk, run batch by batch and compared with a model that keeps every version. */
import { expect } from "vitest";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import type { NamedEntries, ServiceState } from "../../../../server/service/contract.ts";
import type { StoredChange, StoreWrite, Version } from "../../../../server/service/store/contract.ts";
import { KvStore } from "../../../../server/service/store/kv-store.ts";
import { byteOrder } from "../fixtures.ts";

export const EVERY_KEY = { from: "", to: null, reverse: false } as const;
const MONTH_MS = 30 * 24 * 60 * 60 * 1000;

/** One version as text, to compare. */
type Shown = string;

export function write(key: string, value: string | null, lease = ""): StoreWrite {
  return { key, value: value === null ? null : utf8(value), lease };
}

export function shown(version: Version | null): Shown {
  if (version === null) return "deleted";
  const { createRevision, modRevision, version: count, lease } = version;
  return `${createRevision}/${modRevision}/${count}/${hex(lease)}=${Buffer.from(version.value()).toString()}`;
}

interface Kept {
  readonly createRevision: number;
  readonly version: number;
  readonly text: Shown;
}

export class StoreBench {
  readonly disk = new Map<string, Uint8Array>();
  level: number;
  store: KvStore;
  instance = 0;
  timeMs = MONTH_MS;
  readonly written: string[] = [];
  /** By revision: all keys that existed, and the changes that led there. */
  readonly states: ReadonlyMap<string, Kept>[] = [new Map()];
  readonly changes: (readonly [key: string, text: Shown])[][] = [[]];

  constructor(level = 2) {
    this.level = level;
    this.store = this.#open();
  }

  #open(): KvStore {
    const { disk } = this;
    // From level 2 on, no entry may be overwritten, nor one deleted that is not there.
    const named: NamedEntries = {
      get: (name) => disk.get(name),
      set: (name, value) => {
        expect([name, disk.has(name)]).toEqual([name, false]);
        disk.set(name, Uint8Array.from(value));
      },
      delete: (name) => expect([name, disk.delete(name)]).toEqual([name, true]),
    };
    const state: ServiceState = {
      named,
      get: (key) => disk.get(`k${key}`),
      set: (key, value) => {
        expect(this.level).toBeLessThan(2);
        disk.set(`k${key}`, Uint8Array.from(value));
      },
      delete: (key) => {
        expect(this.level).toBeLessThan(2);
        disk.delete(`k${key}`);
      },
    };
    return new KvStore({ state, level: () => this.level, written: (key) => this.written.push(key) });
  }

  /** Restarts from the stored entries. */
  restart(): void {
    const { seconds, changes, bytes } = this.store.state();
    this.store = this.#open();
    for (const name of [...this.disk.keys()].sort(byteOrder)) {
      const value = this.disk.get(name) as Uint8Array;
      if (name.startsWith("k")) this.store.load(name.slice(1), value);
      else this.store.loadNamed(name, value);
    }
    this.store.retain({ seconds, changes, bytes });
  }

  /** One batch. Each commit gets a revision. A deletion of a key that does not exist is left out. */
  batch(commits: readonly (readonly StoreWrite[])[], elapsedMs = 1): void {
    this.instance += 1;
    this.timeMs += elapsedMs;
    this.store.requireWhole();
    for (const writes of commits) this.#commit(writes);
    this.store.endBatch({ instance: this.instance, timestampMs: this.timeMs });
  }

  #commit(given: readonly StoreWrite[]): void {
    const former = this.states.at(-1) ?? new Map<string, Kept>();
    const exists = (key: string) => former.has(key) || given.some((other) => other.key === key && other.value !== null);
    const writes = given.filter(({ key, value }) => value !== null || exists(key));
    const revision = this.store.commit(writes);
    if (writes.length === 0) return;
    expect(revision).toBe(this.states.length);
    const state = new Map(former);
    const changes: [string, Shown][] = [];
    for (const { key, value, lease } of writes) {
      const before = state.get(key);
      if (value === null) {
        state.delete(key);
        changes.push([key, "deleted"]);
        continue;
      }
      const createRevision = before?.createRevision ?? revision;
      const version = (before?.version ?? 0) + 1;
      const text = `${createRevision}/${revision}/${version}/${hex(lease)}=${Buffer.from(value).toString()}`;
      state.set(key, { createRevision, version, text });
      changes.push([key, text]);
    }
    this.states.push(state);
    this.changes.push(changes);
  }

  /** Compares everything that can be read with the model. */
  check(): void {
    const { store } = this;
    const newest = this.states.length - 1;
    expect(store.revision).toBe(newest);
    expect(store.size).toBe(this.states[newest]?.size);
    for (let revision = store.compacted; revision <= newest; revision++) {
      const state = this.states[revision] as ReadonlyMap<string, Kept>;
      const expected = [...state].map(([key, { text }]) => `${key} ${text}`).sort(byteOrder);
      const scanned = [...store.scan(EVERY_KEY, revision)].map(([key, version]) => `${key} ${shown(version)}`);
      expect(scanned).toEqual(expected);
      for (const key of ["a", "b", "zz"]) {
        expect(shown(store.find(key, revision))).toBe(state.get(key)?.text ?? "deleted");
      }
    }
    const actual = [...store.changes(store.compacted)].map(textOf);
    const made = this.changes.flatMap((changes, revision) =>
      changes.map(([key, text]) => ({ revision, line: `${revision} ${key} ${text}` })),
    );
    expect(actual).toEqual(made.filter(({ revision }) => revision > store.compacted).map(({ line }) => line));
  }

  /** The changes of one key that can still be read, newest first, as the model has them. */
  expectedOf(key: string, below: number): string[] {
    const { compacted } = this.store;
    const lines: string[] = [];
    for (let revision = this.changes.length - 1; revision > compacted; revision--) {
      const change = this.changes[revision]?.findLast(([name]) => name === key);
      if (change && revision < below) lines.push(`${revision} ${key} ${change[1]}`);
    }
    const text = this.states[compacted]?.get(key)?.text;
    const revision = Number(text?.split("/")[1]);
    if (text && revision < below) lines.push(`${revision} ${key} ${text}`);
    return lines;
  }

  /** The same changes according to the store. */
  changesOf(key: string, below = this.store.revision + 1): string[] {
    return [...this.store.changesOf(key, below)].map(textOf);
  }
}

function textOf({ key, revision, version }: StoredChange): string {
  if (version) expect(version.modRevision).toBe(revision);
  return `${revision} ${key} ${shown(version)}`;
}
