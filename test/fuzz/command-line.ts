/** The arguments of `npm run fuzz`, and the end of its output. */
import { parseArgs } from "node:util";
import type { Report } from "./oracles/report.ts";

const ORACLE_NAMES = ["twin", "cpu", "counts", "heap", "sustained"] as const;
const USAGE = `usage: npm run fuzz -- SECONDS [SEED] [--oracle ${ORACLE_NAMES.join("|")}] [--case ID] [--trace]`;

export interface Arguments {
  readonly seconds: number;
  readonly seed: number;
  readonly oracle: (typeof ORACLE_NAMES)[number] | undefined;
  /** The one case to replay. */
  readonly id: string | undefined;
  readonly traces: boolean;
}

/** Exits if they are invalid. */
export function readArguments(): Arguments {
  const { values, positionals } = parseArgs({
    options: { oracle: { type: "string" }, case: { type: "string" }, trace: { type: "boolean" } },
    allowPositionals: true,
  });
  const [seconds = 60, seed = Date.now() % 2 ** 31] = positionals.map(Number);
  const oracle = ORACLE_NAMES.find((name) => name === values.oracle);
  if (oracle !== values.oracle || (values.case && !oracle) || Number.isNaN(seconds + seed)) {
    console.error(USAGE);
    process.exit(2);
  }
  return { seconds, seed, oracle, id: values.case, traces: values.trace === true };
}

export function conclude(report: Report, { oracle, id, seed }: Arguments): void {
  report.sayReached();
  console.log(`${oracle}, ${id ? `case ${id}` : `seed ${seed}`}: ${report.findings.length} found`);
  process.exitCode = report.findings.length > 0 ? 1 : 0;
}
