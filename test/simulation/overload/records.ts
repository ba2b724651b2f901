/** The recorded figures of the grid, one CSV file for each tree, and the comparison with them. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { RELEASE } from "../../support/released-cache.ts";
import type { Figures } from "./run.ts";

/** By the cell's name. */
export type Records = Map<string, Figures>;

export const BASELINES = [RELEASE.v0_4_0, RELEASE.v0_5_0] as const;
/** The record of this tree. */
export const CURRENT = "current";

const COLUMNS = ["answered", "gapS", "leaderChanges", "sentMB", "recoveryS"] as const;
const ANSWERED_SHARE_MIN = 0.9;
const GAP_TIMES_MAX = 1.25;

const fileOf = (tree: string): URL => new URL(`./recorded/${tree}.csv`, import.meta.url);

function toFigures(read: (column: keyof Figures, at: number) => number): Figures {
  return Object.fromEntries(COLUMNS.map((column, at) => [column, read(column, at)])) as Record<keyof Figures, number>;
}

export function readRecords(tree: string): Records {
  const lines = existsSync(fileOf(tree)) ? readFileSync(fileOf(tree), "utf8").trim().split(/\r?\n/).slice(1) : [];
  const rows = lines.map((line) => line.split(","));
  return new Map(rows.map(([name = "", ...values]) => [name, toFigures((_, at) => Number(values[at]))]));
}

export function writeRecords(tree: string, records: Records): void {
  const rows = [...records].map(([name, figures]) => [name, ...COLUMNS.map((column) => figures[column])].join());
  writeFileSync(fileOf(tree), `${[["cell", ...COLUMNS].join(), ...rows.sort()].join("\n")}\n`);
}

export function average(runs: readonly Figures[]): Figures {
  return toFigures((column) => Number((runs.reduce((sum, run) => sum + run[column], 0) / runs.length).toFixed(1)));
}

/** Each figure's best value. */
export function bestOf(all: readonly Figures[]): Figures {
  return toFigures((column) => Math[column === "answered" ? "max" : "min"](...all.map((each) => each[column])));
}

export function fallsShort({ answered, gapS }: Figures, base: Figures): boolean {
  return answered < ANSWERED_SHARE_MIN * base.answered || gapS > GAP_TIMES_MAX * base.gapS;
}

export function formatFigures(figures: Figures, base: Figures): string {
  return COLUMNS.map((column) => `${column} ${figures[column]} (${base[column]})`).join(", ");
}
