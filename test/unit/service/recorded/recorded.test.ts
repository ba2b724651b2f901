/** Each release executes old levels like the release that brought them (protocol section 9). */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { LEVEL_1, LEVEL_2, LEVEL_3, LEVEL_4, LEVEL_5, LEVEL_6, LEVEL_7 } from "../../../support/levels.ts";
import { firstView, Machine, type Recording } from "./execution.ts";
import { linesOf } from "./recording.ts";
import { Run } from "./script.ts";

const read = (name: string) => readFileSync(new URL(name, import.meta.url), "utf8");
const recordings = readdirSync(new URL(".", import.meta.url)).flatMap((name) => {
  const level = Number(/^level-(\d+)\.txt$/.exec(name)?.[1]);
  return Number.isNaN(level) ? [] : [...linesOf(read(name))].map(([seed, lines]) => ({ level, seed, lines }));
});

test("9.1: at level 0 recorded batches have the results and the state that release 0.1.0 gave them", () => {
  const recording = JSON.parse(read("level-0.json")) as Recording;
  const machine = new Machine(firstView(recording));
  expect(recording.batches.length).toBeGreaterThan(40);
  for (const [index, batch] of recording.batches.entries()) {
    expect(machine.outcomeOf(Buffer.from(batch, "base64")), `batch ${index + 1}`).toBe(recording.outcomes[index]);
  }
});

test("there are recordings of levels 1 to 7", () => {
  expect(recordings.map(({ level }) => level)).toEqual(
    expect.arrayContaining([LEVEL_1, LEVEL_2, LEVEL_3, LEVEL_4, LEVEL_5, LEVEL_6, LEVEL_7]),
  );
});

test.each(recordings)(
  "9.1: level $level, seed $seed: the same results, entries and wake-up times as when the level was released",
  ({ level, seed, lines }) => {
    const run = new Run(level, seed);
    expect(lines.length).toBeGreaterThan(40);
    for (const line of lines) {
      // A replica that starts again in the middle continues like one that does not.
      if (run.machine.instance % 16 === 15) run.machine.restart();
      expect(
        run.next(),
        `see: npx tsx test/unit/service/recorded/record.ts ${level} ${seed} ${run.machine.instance}`,
      ).toBe(line);
    }
    expect(run.machine.executor.level).toBe(level);
  },
);
