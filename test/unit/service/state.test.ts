/** The overlay in front of the stored state: current, in flight, cache, disk (protocol section 6). */
import { beforeEach, describe, expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { Arena } from "../../../server/service/arena.ts";
import { ReplicatedState } from "../../../server/service/state.ts";
import { setMemosVerified } from "../../support/verified-memos.ts";

// These tests count the reads of the disk.
beforeEach(() => setMemosVerified(false));

class Disk extends Map<string, Uint8Array> {
  reads = 0;
  override get(key: string): Uint8Array | undefined {
    this.reads += 1;
    return super.get(key);
  }
}

function setUp(cacheBytesMax?: number) {
  const disk = new Disk();
  const state = new ReplicatedState(disk, { cacheBytesMax });
  const flush = (): void => {
    for (const [key, value] of state.takeGroup()) {
      if (value) disk.set(key, new Uint8Array(value));
      else disk.delete(key);
    }
    state.groupDurable();
  };
  const read = (key: string): string | undefined => {
    const value = state.get(key);
    return value && latin1(value);
  };
  return { disk, state, flush, read };
}

describe("the in-memory layer over the state store (ReplicatedState)", () => {
  test("caches a value read from disk, and replaces or removes it with a change", () => {
    const { disk, state, flush, read } = setUp();
    state.set("ka", bytesOf("one"));
    flush();
    expect([read("ka"), read("ka"), disk.reads]).toEqual(["one", "one", 1]);
    state.set("ka", bytesOf("two"));
    expect(read("ka")).toBe("two");
    flush();
    expect([read("ka"), disk.reads]).toEqual(["two", 1]);
    state.delete("ka");
    expect(read("ka")).toBeUndefined();
    flush();
    expect(read("ka")).toBeUndefined();
  });

  test("returns the newest unflushed value while older writes become durable", () => {
    const { disk, state, read } = setUp();
    for (const value of ["one", "two"]) {
      state.set("ka", bytesOf(value));
      state.takeGroup();
    }
    expect(read("ka")).toBe("two");
    disk.set("ka", bytesOf("one"));
    state.groupDurable();
    expect([read("ka"), disk.reads]).toEqual(["two", 0]);
    state.delete("ka");
    expect(read("ka")).toBeUndefined();
  });

  test("copies a value on set, so the caller can reuse its buffer", () => {
    const { state, read } = setUp();
    const buffer = bytesOf("before");
    state.set("ka", buffer);
    buffer.fill(0);
    expect(read("ka")).toBe("before");
  });
});

test("byte arrays copied into the arena allocator do not overlap, whatever their sizes", () => {
  const arena = new Arena();
  const copies = Array.from({ length: 300 }, (_, index) => arena.copy(new Uint8Array((index * 37) % 5000).fill(index)));
  for (const [index, copy] of copies.entries())
    expect(Buffer.alloc((index * 37) % 5000, index).equals(copy)).toBe(true);
});

test("a large range read does not evict other values from the cache", () => {
  const { disk, state, read } = setUp(64 * 1024);
  const keys = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
  for (const key of ["khot", ...keys]) disk.set(key, bytesOf(key.padEnd(100)));
  const diskReads = (wanted: readonly string[]): number => {
    disk.reads = 0;
    expect(state.reading(() => wanted.map(read))).toEqual(wanted.map((key) => key.padEnd(100)));
    return disk.reads;
  };
  expect([diskReads(["khot"]), diskReads(keys), diskReads(["khot"])]).toEqual([1, 1_000, 0]);
  const few = keys.slice(-10);
  expect([diskReads(few), diskReads(few), diskReads(few), diskReads(few)]).toEqual([10, 6, 2, 0]);
});

test("a range that exceeds the room for the newest values leaves those that are cached", () => {
  const { disk, state, read } = setUp(64 * 1024);
  state.hasStore = true;
  const keys = Array.from({ length: 2_000 }, (_, at) => `k${at}`);
  for (const key of keys) disk.set(key, bytesOf(key.padEnd(100)));
  const diskReads = (): number => {
    disk.reads = 0;
    state.reading(() => keys.map(read));
    return disk.reads;
  };
  expect(diskReads()).toBe(2_000);
  expect(diskReads()).toBeLessThan(1_700);
});

test("an unwritten change does not keep a slab of the cache alive", () => {
  const { state } = setUp();
  state.hasStore = true;
  state.set("ka", new Uint8Array(100));
  const cached = state.get("ka");
  expect(state.takeGroup().get("ka")?.buffer).not.toBe(cached?.buffer);
});
