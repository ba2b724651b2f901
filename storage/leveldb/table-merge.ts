/**
 * A k-way merge that finds the newest version of each key in any table. LevelDB's level-by-level search can return a
 * stale one (decision 050).
 */
import type { Entry, KeyRange } from "../base/byte-store.ts";
import { type Table, TableRun } from "./table-run.ts";

/** The keys ascend within a run. Different runs may have the same keys. */
export type Runs = readonly (readonly Table[])[];

const NO_KEY: Buffer = Buffer.alloc(0);
/** The chunk size. The replica can serve requests between chunks. */
export const CHUNK = { entries: 512, bytes: 256 * 1024 } as const;

/**
 * The entries with from <= key < to, each with its newest value.
 * @throws RangeError for an invalid table; file system errors
 */
export async function* merged(tables: Runs, { from, to }: KeyRange): AsyncIterable<readonly Entry[]> {
  const versions = new Versions(tables, { from, to });
  try {
    await versions.begin();
    let chunk: Entry[] = [];
    let bytes = 0;
    let last = NO_KEY;
    for (let run = versions.next; run && compare(run.key, to) < 0; run = versions.next) {
      const { key, value, deleted } = run;
      const older = compare(last, key) === 0;
      last = key;
      if (!older && !deleted) {
        chunk.push([key, value]);
        bytes += key.length + value.length;
      }
      if (chunk.length >= CHUNK.entries || bytes >= CHUNK.bytes) {
        yield chunk;
        chunk = [];
        bytes = 0;
      }
      if (!versions.step()) await versions.read();
    }
    if (chunk.length > 0) yield chunk;
  } finally {
    await versions.close();
  }
}

/** All versions in a range, by key and then the newest first. */
export class Versions {
  readonly #all: readonly TableRun[];
  readonly #from: Uint8Array;
  /** The runs that are not exhausted. The first has the next entry. */
  readonly #runs: TableRun[] = [];

  constructor(tables: Runs, { from, to }: { readonly from: Uint8Array; readonly to: Uint8Array | null }) {
    this.#all = tables.map((run, place) => new TableRun(run, { from, to, place }));
    this.#from = from;
  }

  async begin(): Promise<void> {
    const begun = this.#all.map(async (run) => {
      let more = await advance(run);
      while (more && compare(run.key, this.#from) < 0) more = await advance(run);
      return more;
    });
    for (const [place, more] of (await Promise.all(begun)).entries())
      if (more) this.#insert(this.#all[place] as TableRun);
  }

  get next(): TableRun | undefined {
    return this.#runs[0];
  }

  /** Advances to the next version. If this returns false, call `read` instead, which loads more blocks. */
  step(): boolean {
    const run = this.#runs[0];
    const second = this.#runs[1];
    if (!run?.step()) return false;
    if (second && !precedes(run, second)) this.#insert(this.#runs.shift() as TableRun);
    return true;
  }

  async read(): Promise<void> {
    const run = this.#runs.shift();
    if (run && (await advance(run))) this.#insert(run);
  }

  async close(): Promise<void> {
    for (const run of this.#all) await run.close();
  }

  #insert(run: TableRun): void {
    let at = 0;
    while (at < this.#runs.length && precedes(this.#runs[at] as TableRun, run)) at++;
    this.#runs.splice(at, 0, run);
  }
}

/** False at the end of the run. */
async function advance(run: TableRun): Promise<boolean> {
  while (!run.step()) if (!(await run.read())) return false;
  return true;
}

/** For keys, a loop is faster than the native call of `Buffer.compare`. */
function compare(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) if (a[at] !== b[at]) return (a[at] as number) - (b[at] as number);
  return a.length - b.length;
}

function precedes(a: TableRun, b: TableRun): boolean {
  const order = compare(a.key, b.key);
  return order < 0 || (order === 0 && a.sequence > b.sequence);
}
