/**
 * The cells of the overload grid: hard conditions without a faulty replica (docs/internals/testing.md, "Run the
 * overload grid").
 */
import { ROTATION_DEFAULT } from "../../../protocol/ordering/view.ts";

/** The time of a sync, on all replicas or on the last f+1. */
export const DISKS = {
  "5ms": { syncS: 0.005, all: true },
  "3s": { syncS: 3, all: true },
  "8s": { syncS: 8, all: true },
  "15s": { syncS: 15, all: true },
  "30s": { syncS: 30, all: true },
  "3s-some": { syncS: 3, all: false },
  "8s-some": { syncS: 8, all: false },
  "15s-some": { syncS: 15, all: false },
  "30s-some": { syncS: 30, all: false },
} as const;

/** `delayS` is one way, between replicas. */
export const LINKS = {
  fast: { delayS: 0.001, mbit: null, lossRate: 0 },
  "10Mbit": { delayS: 0.02, mbit: 10, lossRate: 0 },
  "4.2Mbit": { delayS: 0.02, mbit: 4.2, lossRate: 0 },
  lossy: { delayS: 0.2, mbit: null, lossRate: 0.02 },
  delay5s: { delayS: 5, mbit: null, lossRate: 0 },
  delay20s: { delayS: 20, mbit: null, lossRate: 0 },
} as const;

/**
 * A burst comes at 3 or 30 times the 200 puts a second that sites of the minimum bandwidth order; see `countClients`.
 */
export const LOADS = {
  steady: { type: "loop", clients: 0, valueBytes: 0 },
  burst3: { type: "burst", clients: 12, puts: 50, seconds: 1, valueBytes: 700 },
  burst30: { type: "burst", clients: 30, puts: 60, seconds: 0.3, valueBytes: 700 },
  "125kB": { type: "loop", clients: 6, valueBytes: 125_000 },
  "1.5MB": { type: "loop", clients: 2, valueBytes: 1_500_000 },
  retries: { type: "retries", clients: 5, callers: 4, valueBytes: 700 },
} as const;

export const CLUSTERS = {
  cft3: { mode: "cft", n: 3, f: 1, rotation: 0 },
  bft4: { mode: "bft", n: 4, f: 1, rotation: 0 },
  bft7: { mode: "bft", n: 7, f: 2, rotation: 0 },
  malicious: { mode: "bft", n: 4, f: 1, rotation: ROTATION_DEFAULT },
} as const;

const keysOf = <T extends object>(table: T): (keyof T)[] => Object.keys(table) as (keyof T)[];

export const VALUES = {
  disks: keysOf(DISKS),
  links: keysOf(LINKS),
  load: keysOf(LOADS),
  event: ["none", "crash", "twoPause", "allPause"],
  cluster: keysOf(CLUSTERS),
} as const;

export type Cell = { readonly [Dimension in keyof typeof VALUES]: (typeof VALUES)[Dimension][number] };

/**
 * The seeds of cells in which a change of the schedule alone moves the mean of three by more than the grid tolerates.
 */
const NOISY_CELLS: Readonly<Record<string, number>> = {
  "5ms/10Mbit/burst30/allPause/malicious": 12,
  "5ms/lossy/burst3/allPause/bft4": 12,
  "15s/4.2Mbit/retries/crash/bft7": 12,
  "30s/fast/1.5MB/crash/bft4": 12,
  "5ms/lossy/1.5MB/none/bft4": 12,
  "3s/fast/burst3/crash/cft3": 36,
  "15s-some/lossy/1.5MB/twoPause/cft3": 12,
  "5ms/4.2Mbit/burst30/crash/cft3": 24,
  "30s-some/lossy/retries/allPause/bft7": 12,
  "30s-some/10Mbit/125kB/crash/bft4": 12,
  "30s/lossy/burst3/twoPause/bft7": 24,
};

export function nameOf({ disks, links, load, event, cluster }: Cell): string {
  return [disks, links, load, event, cluster].join("/");
}

export function listSeeds(cell: Cell): number[] {
  return Array.from({ length: NOISY_CELLS[nameOf(cell)] ?? 3 }, (_, at) => at + 1);
}

export function computeInstanceS({ disks, links }: Cell): number {
  return DISKS[disks].syncS + 3 * LINKS[links].delayS;
}

/** A burst shrinks with the cell's capacity, down to one client. Packet loss leaves about a quarter. */
export function countClients(cell: Cell): number {
  const { type, clients } = LOADS[cell.load];
  const slower = Math.max(computeInstanceS(cell), LINKS[cell.links].lossRate > 0 ? 4 : 1);
  return type === "burst" ? Math.ceil(clients / slower) : clients;
}

export function pairsOf(cell: Cell): string[] {
  const values = nameOf(cell).split("/");
  return values.flatMap((first, at) => values.slice(at + 1).map((second) => `${first} ${second}`));
}

/**
 * Covers every pair of values. Slow disks hide what links do, so fast ones get every load on the three thin kinds of
 * link.
 */
export function listCells(): Cell[] {
  const uses = new Map<string, number>();
  const countUses = (cell: Cell): number =>
    pairsOf(cell).reduce((sum, pair) => sum + Math.sqrt(uses.get(pair) ?? 0), 0);
  const cells: Cell[] = [];
  for (const [row, disks] of VALUES.disks.entries()) {
    for (const [column, links] of VALUES.links.entries()) {
      const isThin = LINKS[links].mbit !== null || LINKS[links].lossRate > 0;
      for (const [at, load] of VALUES.load.entries()) {
        if (at !== (row + column) % VALUES.load.length && !(disks === "5ms" && isThin)) continue;
        const cell = VALUES.event
          .flatMap((event) => VALUES.cluster.map((cluster): Cell => ({ disks, links, load, event, cluster })))
          .reduce((best, each) => (countUses(each) < countUses(best) ? each : best));
        for (const pair of pairsOf(cell)) uses.set(pair, (uses.get(pair) ?? 0) + 1);
        cells.push(cell);
      }
    }
  }
  return cells;
}
