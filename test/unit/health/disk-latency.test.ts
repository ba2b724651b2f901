/** A hanging or slow disk is reported while the operation is still running. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { DiskLatency } from "../../../server/health/disk-latency.ts";
import { type BareStore, type ByteSnapshot, WHOLE_STORE } from "../../../storage/base/byte-store.ts";
import { QuietStore } from "../../../storage/leveldb/quiet-store.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const taking = (ms: number) => (): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function watched(probe = async (): Promise<void> => undefined) {
  const logger = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  return { logger, disk: new DiskLatency({ dataDir: "/data", logger, probe }) };
}

const firstChunk = async (store: QuietStore) =>
  (await store.snapshot()).chunks(WHOLE_STORE)[Symbol.asyncIterator]().next();

test.each<["journal" | "state", string, number, (store: QuietStore) => Promise<unknown>]>([
  ["journal", "write", 10, (store) => store.write([])],
  ["state", "write", 30, (store) => store.write([])],
  ["state", "read", 30, (store) => Array.fromAsync(store.chunks({ ...WHOLE_STORE, entriesMax: 1 }))],
  ["state", "checkpoint", 30, firstChunk],
  ["state", "stat", 30, (store) => store.present()],
])(
  "in a replica's %s store, a hanging %s operation raises a disk alarm after %i s, until it completes",
  async (name, operation, seconds, use) => {
    const { disk, logger } = watched();
    const hang = taking(60_000);
    const chunks = () => ({ [Symbol.asyncIterator]: () => ({ next: () => hang().then(() => ({ done: true })) }) });
    const snapshot = async () => ({ chunks }) as unknown as ByteSnapshot;
    void use(
      new QuietStore(
        { write: hang, read: () => hang().then(() => []), present: hang, snapshot } as unknown as BareStore,
        name,
        disk,
      ),
    );
    await vi.advanceTimersByTimeAsync(seconds * 1_000);
    expect(disk.alarm).toBeNull();
    await vi.advanceTimersByTimeAsync(5_000);
    expect(disk.stalled).toBe(true);
    expect(disk.alarm?.detail).toContain(`/data has not completed a ${operation} of the ${name} store`);
    expect(logger.error).toHaveBeenCalledOnce();
    await vi.advanceTimersByTimeAsync(50_000);
    expect(disk.alarm).toBeNull();
  },
);

test("an idle replica detects a stalled disk with a single outstanding probe", async () => {
  const probe = vi.fn(taking(60_000));
  const { disk } = watched(probe);
  await vi.advanceTimersByTimeAsync(20_000);
  expect([disk.stalled, probe.mock.calls.length]).toEqual([true, 1]);
});

test("repeated slow journal writes raise DISK_SLOW and mark the journal as late, but not as stalled", async () => {
  const { disk } = watched();
  for (let write = 0; write < 3; write++) {
    expect([disk.alarm, disk.journalIsLate]).toEqual([null, false]);
    void disk.during("write", "journal", taking(2_900)());
    await vi.advanceTimersByTimeAsync(1_000);
    expect(disk.journalIsLate).toBe(true);
    await vi.advanceTimersByTimeAsync(2_000);
  }
  expect([disk.alarm?.code, disk.stalled]).toEqual(["DISK_SLOW", false]);
  await disk.during("write", "journal", Promise.resolve());
  await vi.advanceTimersByTimeAsync(1_000);
  expect(disk.alarm).toBeNull();
});

test("a replica starved of CPU time does not report its disk as slow", async () => {
  const now = vi.spyOn(performance, "now").mockImplementation(() => 1.5 * Date.now());
  onTestFinished(() => now.mockRestore());
  const { disk } = watched();
  for (let write = 0; write < 5; write++) {
    void disk.during("write", "journal", taking(2_900)());
    await vi.advanceTimersByTimeAsync(3_000);
  }
  expect(disk.alarm).toBeNull();
});
