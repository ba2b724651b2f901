/** The invariants of the routine that confirms a foreign state (safety.md, "Foreign states"). */
import { expect, it } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { SESSIONS_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import { ChunkBuilder, decodeChunk } from "../../../protocol/ordering/image.ts";
import { type ForeignOptions, ForeignState, UnusableState } from "../../../server/foreign/foreign-state.ts";
import type { ServiceFactory } from "../../../server/service/contract.ts";
import { numberName } from "../../../server/service/state.ts";
import { foundingUpgradesOf } from "../../simulation/release.ts";
import { cluster } from "../cli/snapshot/snapshot-fixture.ts";
import { FakeState } from "../transfer/staging-fake.ts";

/** Batch 1 deletes the entry "lie". Batch 2 stores whether this service has ever loaded it. */
const service: ServiceFactory = (state) => {
  let remembers = false;
  return {
    load(key) {
      remembers ||= key === "lie";
    },
    beginBatch({ instance }) {
      if (state.get("poison")) throw new QuorateError("STORAGE_DAMAGED", "poisoned", { store: "state" });
      if (instance === 1) state.delete("lie");
      else state.set("remembers", Uint8Array.of(Number(remembers)));
    },
    execute: () => new Uint8Array(0),
    query: () => null,
  };
};

const ONE = Uint8Array.of(1);
const CLIENT = `c${"x".repeat(32)}`;
const numbers = (...all: number[]) => Buffer.from(all.map(numberName).join(""), "latin1");
const batch = (instance: number) => ({
  instance,
  digest: cluster.genesis,
  bytes: encodeBatch({ instance, timestampMs: 1e12, requests: [] }),
});

function stateOf(entries: Record<string, Uint8Array>, more: Partial<ForeignOptions> = {}) {
  const store = new FakeState(new Map(Object.entries(entries)), {
    instance: 0,
    digest: cluster.genesis,
    timestampMs: 0,
  });
  return { store, foreign: new ForeignState(store, { crypto, cluster, service, ...more }) };
}

it.each(["computed", "tried"])("no memory of a false entry survives a root that was %s", async (how) => {
  const { store, foreign } = stateOf({ klie: ONE });
  const { root } = await stateOf({}).foreign.tryBatch(batch(1), cluster.view);
  if (how === "tried") expect(await foreign.tryBatch(batch(1), cluster.view)).toEqual({ root });
  await foreign.execute(batch(1));
  if (how === "computed") expect(await foreign.computeImage()).toMatchObject({ root });
  await foreign.execute(batch(2));
  await foreign.finish();
  expect(store.get("kremembers")).toEqual(Uint8Array.of(0));
});

it.each([
  ["cannot be loaded", { c: ONE }],
  ["make the service report damage", { kpoison: ONE }],
  ["cannot be written again", { [CLIENT]: numbers(0, 0), [CLIENT + "\u00ff".repeat(8)]: numbers(1, 1) }],
  [
    "give a client far too many sessions",
    Object.fromEntries([
      [CLIENT, numbers(0, 0)],
      ...Array.from({ length: 3 * SESSIONS_MAX }, (_, at) => [CLIENT + numberName(at + 1), numbers(1, 1)]),
    ]),
  ],
])("entries that %s are an unusable state", async (_, entries) => {
  const { foreign } = stateOf(entries);
  const running = foreign.execute(batch(1)).then(() => foreign.computeImage());
  await expect(running).rejects.toMatchObject({ name: "UnusableState", unsupported: null });
});

it("a state that needs a later release or a larger heap is not called false", async () => {
  const later = stateOf({ mlevel: Uint8Array.of(0, 0, 0, 99) }).foreign.execute(batch(1));
  await expect(later).rejects.toMatchObject({ unsupported: { code: "LEVEL_UNKNOWN" } });
  const fits = () => {
    throw new QuorateError("MEMORY_FULL", "full");
  };
  await expect(stateOf({ ka: ONE }, { heap: { require: fits } }).foreign.execute(batch(1))).rejects.toMatchObject({
    unsupported: { code: "MEMORY_FULL" },
  });
});

it("a failed read of the local store is not held against the state", async () => {
  const { store, foreign } = stateOf({});
  await foreign.execute(batch(1));
  const error = new Error("the disk is gone");
  store.get = () => {
    throw error;
  };
  await expect(foreign.execute(batch(2))).rejects.toBe(error);
});

it("a trial's malformed batch fails the trial, and its malformed entries fail the state", async () => {
  expect(await stateOf({}).foreign.tryBatch({ ...batch(1), bytes: ONE }, cluster.view)).toMatchObject({ root: null });
  await expect(stateOf({ c: ONE }).foreign.tryBatch(batch(1), cluster.view)).rejects.toBeInstanceOf(UnusableState);
});

it("a trial fails on a state that is in another view than its instance", async () => {
  const other = { ...cluster.view, digest: crypto.sha256(ONE) };
  expect(await stateOf({}).foreign.tryBatch(batch(1), other)).toEqual({ root: null });
});

it("a chunk is refused if it has an entry that no root would cover", () => {
  const builder = new ChunkBuilder();
  builder.add("\u00ff", ONE);
  expect(() => decodeChunk(builder.take() as Uint8Array)).toThrow("CHUNK_KEY");
});

it("a trial computes a root after an UPGRADE that execution refuses, because such a batch can be decided", async () => {
  const requests = foundingUpgradesOf(crypto, cluster, 3)
    .slice(-1)
    .map(({ bytes }) => bytes);
  const bytes = encodeBatch({ instance: 1, timestampMs: 1e12, upgrades: true, requests });
  const { root } = await stateOf({}).foreign.tryBatch({ ...batch(1), bytes }, cluster.view);
  expect(root).not.toBeNull();
});
