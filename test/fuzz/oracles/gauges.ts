/**
 * Measures work in *units*. One unit is a full request of small puts: 10,000 new keys with values of 100 bytes, from
 * decoding to the write on LevelDB.
 */
import { bytesOf } from "../../../protocol/base/bytes.ts";
import { REQUEST_COMMANDS_MAX } from "../../../protocol/base/limits.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { Author } from "../generator/author.ts";
import { idOf } from "../generator/cast.ts";
import { buildScene } from "../generator/scene.ts";
import { PLAIN_SHAPE } from "../generator/shape.ts";
import { LevelDisk } from "../subject/level-disk.ts";
import { Replica } from "../subject/replica.ts";

/** No input may cost more. */
export const UNITS_MAX = 5;

export interface Gauge {
  /** Whether two measurements of the same work can differ. */
  readonly isNoisy: boolean;
  /** The work of this process so far. */
  read(): number;
  /** Measures the unit again. */
  calibrate(): Promise<void>;
}

/** Includes the other threads, in which LevelDB writes. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

export function smallPuts({
  count,
  valueBytes,
  first = 0,
}: {
  count: number;
  valueBytes: number;
  first?: number;
}): Uint8Array[] {
  const value = new Uint8Array(valueBytes).fill(0x76);
  return Array.from({ length: count }, (_, n) =>
    encodeStoreCommand({ type: "put", key: bytesOf(`unit/${10_000_000 + first + n}`), value, ifRevision: null }),
  );
}

const UNIT_RUNS = 3;

export class CpuGauge implements Gauge {
  readonly isNoisy = true;
  unitMs = Number.NaN;

  read(): number {
    return cpuMs() / this.unitMs;
  }

  async calibrate(): Promise<void> {
    const { scene } = await buildScene(PLAIN_SHAPE);
    const disk = await LevelDisk.copyOf(scene.disk);

    const replica = await Replica.start(disk);
    const author = new Author(replica.executor);
    // The first runs of a process are slow, until the code is compiled.
    const runs = Number.isNaN(this.unitMs) ? 3 * UNIT_RUNS : UNIT_RUNS;
    const times: number[] = [];
    for (let run = 0; run < runs; run++) {
      const puts = smallPuts({ count: REQUEST_COMMANDS_MAX, valueBytes: 100, first: run * REQUEST_COMMANDS_MAX });
      const bytes = author.request(idOf("alice"), "ordered", puts);
      const sinceMs = cpuMs();
      const outcome = await replica.serve({ type: "request", bytes });
      times.push(cpuMs() - sinceMs);
      if (replica.executor.revision < (run + 1) * REQUEST_COMMANDS_MAX) throw new Error(`the unit failed: ${outcome}`);
    }
    this.unitMs = Math.min(...times);
    await disk.discard();
  }
}
