/** A service may return the same Buffer from every `snapshot()`, and change it in place. */
import { expect, test } from "vitest";
import type { ExecutionContext, ServiceState } from "../../../server/service/contract.ts";
import { snapshotted } from "../../../server/service/snapshotted.ts";
import { LEVEL_6 } from "../../support/levels.ts";

function counter(level: () => number) {
  const entries = new Map<string, Uint8Array>();
  const state = { set: (key, value) => void entries.set(key, Uint8Array.from(value)) } as ServiceState;
  const memory = Buffer.alloc(20_000);
  const service = snapshotted(() => ({
    execute: () => Uint8Array.of(memory.writeUInt8(memory.readUInt8() + 1)),
    query: () => null,
    snapshot: () => memory,
    install: (snapshot) => memory.set(snapshot),
  }))(state, level);
  const add = () => {
    service.execute(new Uint8Array(), {} as ExecutionContext);
    service.endBatch?.();
    return entries.get("\0\0\0\0")?.[0];
  };
  return { service, memory, add };
}

test("at protocol level 6, a custom service's changes are all stored even if its snapshot() reuses one Buffer", () => {
  const { add } = counter(() => LEVEL_6);
  expect([add(), add(), add()]).toEqual([1, 2, 3]);
});

test("below protocol level 6, changes in a custom service's reused snapshot Buffer are missed, as in old releases", () => {
  let level = LEVEL_6 - 1;
  const { add } = counter(() => level);
  expect([add(), add()]).toEqual([1, 1]);
  level = LEVEL_6;
  expect([add(), add()]).toEqual([3, 4]);
});

test("a custom service's snapshot chunks are copied on load, because the store reuses its Buffer", () => {
  const { service, memory } = counter(() => 0);
  const reused = Buffer.alloc(16 * 1024, 1);
  service.load("", Buffer.from("0000000000004e20", "hex"));
  service.load("\0\0\0\0", reused);
  service.load("\0\0\0\x01", reused.fill(2).subarray(0, 20_000 - 16 * 1024));
  expect([memory[0], memory.at(-1)]).toEqual([1, 2]);
});
