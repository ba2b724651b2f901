import Long from "long";
import { expect, test, vi } from "vitest";
import type { Store } from "../../../../apps/etcd/store.ts";
import { Watcher } from "../../../../apps/etcd/watcher.ts";

test("the etcd API frees a watch's slot on its cluster connection if opening the watch fails", () => {
  const watch = () => {
    throw new Error("busy");
  };
  const place = { watch, release: vi.fn() };
  const wanted = { ranges: [], puts: true, deletes: true, keysOnly: false };
  const options = { id: Long.ZERO, place, wanted, after: 0, previous: false, tell: async () => undefined };
  expect(() => new Watcher({} as Store, options)).toThrow("busy");
  expect(place.release).toHaveBeenCalledOnce();
});
