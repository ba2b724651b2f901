/**
 * Measures several cases one after the other, in several rounds, and compares each case with the first one. Guarantees:
 * - The order of the cases changes from round to round.
 * - Each figure is the median over the rounds. A ratio is the median of the ratios of the single rounds, because the
 *   speed of a machine changes from round to round.
 */
import { median } from "../../../cli/bench/report.ts";
import { tableText } from "../../../cli/terminal/text.ts";
import type { Measured } from "../load/bench-once.ts";

export interface Case<T> {
  readonly name: string;
  measure(): Promise<T>;
}

export interface Figure<T> {
  readonly name: string;
  /** The number of digits after the point. */
  readonly digits: number;
  of(measured: T): number;
}

/** What one case has measured, round by round. */
export interface Rounds<T> {
  readonly name: string;
  readonly rounds: T[];
}

export const THROUGHPUT: Figure<Measured> = { name: "ops/s", digits: 0, of: (one) => one.opsPerSecond };
export const BENCH_FIGURES: readonly Figure<Measured>[] = [
  THROUGHPUT,
  { name: "p50 ms", digits: 2, of: (one) => one.latencyMs.p50 },
  { name: "mean ms", digits: 2, of: (one) => one.latencyMs.mean },
  { name: "p99 ms", digits: 1, of: (one) => one.latencyMs.p99 },
  { name: "CPU us/op", digits: 0, of: ({ cpuMicrosPerOp: { client, replicas } }) => client + (replicas ?? Number.NaN) },
];

/** Prints each measurement when it ends, and at the end a table of the medians and the ratios. */
export async function compareInterleaved<T>(
  cases: readonly Case<T>[],
  figures: readonly Figure<T>[],
  rounds: number,
): Promise<Rounds<T>[]> {
  const all = cases.map(({ name, measure }): Case<T> & Rounds<T> => ({ name, measure, rounds: [] }));
  for (let round = 1; round <= rounds; round++) {
    for (const each of round % 2 === 1 ? all : [...all].reverse()) {
      const measured = await each.measure();
      each.rounds.push(measured);
      const texts = figures.map(({ name, digits, of }) => `${of(measured).toFixed(digits)} ${name}`);
      process.stdout.write(`round ${round} of ${rounds}, ${each.name}: ${texts.join(", ")}\n`);
    }
  }
  const [first, ...others] = all as [Rounds<T>, ...typeof all];
  const medians = all.map((each) => [
    each.name,
    ...figures.map(({ digits, of }) => median(each.rounds.map(of)).toFixed(digits)),
  ]);
  const ratios = others.map((each) => [
    `${each.name} / ${first.name}`,
    ...figures.map((figure) => ratioOf(figure, each, first).toFixed(3)),
  ]);
  const head = ["", ...figures.map(({ name }) => name.toUpperCase())];
  process.stdout.write(`\n${tableText(head, [...medians, ...ratios])}`);
  return all;
}

export function ratioOf<T>({ of }: Figure<T>, one: Rounds<T>, base: Rounds<T>): number {
  return median(one.rounds.map((measured, round) => of(measured) / of(base.rounds[round] as T)));
}

/** Prints how many operations have failed. If there are any, the evaluation fails. */
export function reportErrors(all: readonly Rounds<Measured>[]): void {
  const errors = all.flatMap(({ rounds }) => rounds).reduce((sum, one) => sum + one.errors, 0);
  process.stdout.write(`${errors} errors\n`);
  if (errors > 0) process.exitCode = 1;
}
