/**
 * A gauge without a clock, for CI. It counts what is known to be costly, at less than its real price, so that what it
 * finds is a fault on any machine. It misses loops that neither access the state, allocate nor throw.
 */
import { Malformed } from "../../../protocol/base/errors.ts";
import { ReplicatedState } from "../../../server/service/state.ts";
import { LevelDisk } from "../subject/level-disk.ts";
import type { Gauge } from "./gauges.ts";

const MIB = 1024 * 1024;
const PER_UNIT = {
  accesses: 50_000,
  loadedEntries: 50_000,
  loadedBytes: 64 * MIB,
  allocatedBytes: 128 * MIB,
  stackTraces: 10_000,
};

class CountingGauge implements Gauge {
  readonly isNoisy = false;
  /** Reads and changes of the state, also those that a cache answers. */
  accesses = 0;
  allocatedBytes = 0;
  stackTraces = 0;

  read(): number {
    return (
      this.accesses / PER_UNIT.accesses +
      LevelDisk.loaded.entries / PER_UNIT.loadedEntries +
      LevelDisk.loaded.bytes / PER_UNIT.loadedBytes +
      this.allocatedBytes / PER_UNIT.allocatedBytes +
      this.stackTraces / PER_UNIT.stackTraces
    );
  }

  async calibrate(): Promise<void> {}
}

/** The counters are in place only during `work`. */
export async function withCountingGauge<T>(work: (gauge: Gauge) => Promise<T>): Promise<T> {
  const gauge = new CountingGauge();
  const { allocUnsafe } = Buffer;
  const Base: ErrorConstructor = Object.getPrototypeOf(Malformed);
  const { get, set } = ReplicatedState.prototype;
  ReplicatedState.prototype.get = function (key) {
    gauge.accesses++;
    return get.call(this, key);
  };
  ReplicatedState.prototype.set = function (key, value) {
    gauge.accesses++;
    set.call(this, key, value);
  };
  // Every encoder takes its memory from here.
  Buffer.allocUnsafe = (size) => {
    gauge.allocatedBytes += size;
    return allocUnsafe(size);
  };
  // `super` calls whatever the prototype of the class is at that time.
  Object.setPrototypeOf(
    Malformed,
    class extends Base {
      constructor(message: string) {
        super(message);
        if (Error.stackTraceLimit > 0) gauge.stackTraces++;
      }
    },
  );
  try {
    return await work(gauge);
  } finally {
    Buffer.allocUnsafe = allocUnsafe;
    Object.assign(ReplicatedState.prototype, { get, set });
    Object.setPrototypeOf(Malformed, Base);
  }
}
