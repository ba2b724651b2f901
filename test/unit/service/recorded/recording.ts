/** The text of a recording: for each seed a line `seed N`, and then the lines of its batches (script.ts). */
import { LEVEL_7 } from "../../../support/levels.ts";
import { Run } from "./script.ts";

const SEEDS = 7;
const batchesAt = (level: number) => (level < LEVEL_7 ? 60 : 90);

export function recorded(level: number): string {
  const runs = Array.from({ length: SEEDS }, (_, at) => {
    const run = new Run(level, at + 1);
    return [`seed ${at + 1}`, ...Array.from({ length: batchesAt(level) }, () => run.next())];
  });
  return `${runs.flat().join("\n")}\n`;
}

/** The lines of each seed. */
export function linesOf(recording: string): ReadonlyMap<number, readonly string[]> {
  const runs = recording.split(/^seed /m).slice(1);
  return new Map(
    runs.map((run) => {
      const [seed, ...lines] = run.trimEnd().split("\n");
      return [Number(seed), lines];
    }),
  );
}
