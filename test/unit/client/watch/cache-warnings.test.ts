/** A cache leaves out no entry without a way to notice. */
import { expect, onTestFinished, test, vi } from "vitest";
import { json } from "../../../../client/base/codecs.ts";
import type { CacheOptions } from "../../../../client/cache/cache-types.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function cached(options: CacheOptions) {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const { clock, kv } = await connectedToService();
  const spoil = async (...keys: string[]): Promise<void> => {
    await awaitResult(clock, Promise.all(keys.map((key) => kv.put(key, "secret"))), 1_000);
    await clock.advance(1_000);
  };
  await spoil("loaded");
  const cache = await awaitResult(clock, kv.withCodec(json()).cache(options), 1_000);
  return { cache, spoil, warnings: () => warn.mock.calls.map(([text]) => `${text}`) };
}

test("by default, a cache warns once of each key that it leaves out, up to a bound", async () => {
  const { cache, spoil, warnings } = await cached({});
  await spoil("loaded", "later");
  expect(warnings()).toEqual([expect.stringContaining('"loaded"'), expect.stringContaining('"later"')]);
  await spoil(...Array.from({ length: 120 }, (_, n) => `flood/${n}`));
  expect([warnings().length, cache.size, cache.error]).toEqual([100, 0, null]);
});

test.each(["skip" as const, () => undefined])("a cache with onInvalid %s does not warn", async (onInvalid) => {
  const { spoil, warnings } = await cached({ onInvalid });
  await spoil("later");
  expect(warnings()).toEqual([]);
});
