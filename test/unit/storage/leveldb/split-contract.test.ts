// Tier: slow-unit
/**
 * The contract of storage holds if every value is in a value file, however small it is (docs/internals/formats.md,
 * "Value files").
 */
import { vi } from "vitest";
import { type Change, isFileValue } from "../../../../storage/base/byte-store.ts";
import { SplitStore } from "../../../../storage/leveldb/split-store.ts";
import { storageContract } from "../contract.ts";
import { harness } from "../directories.ts";

storageContract("LevelDB with values in separate files", async () => {
  const { write } = SplitStore.prototype;
  const filed = ([key, value]: Change): Change => {
    return [
      Buffer.from(key),
      value && !isFileValue(value) ? { head: Buffer.alloc(0), body: Buffer.from(value) } : value,
    ];
  };
  const spy = vi.spyOn(SplitStore.prototype, "write").mockImplementation(function (this: SplitStore, changes) {
    return write.call(this, Array.from(changes, filed));
  });
  const plainHarness = await harness();
  return { ...plainHarness, dispose: () => plainHarness.dispose().finally(() => spy.mockRestore()) };
});
