// Tier: slow-unit
/** Each release executes old levels exactly like the release that introduced them (protocol section 9). */

import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { LEVEL_13 } from "../../../support/levels.ts";
import { sampled } from "../../../support/soak.ts";
import { firstView, Machine, type Recording } from "./execution.ts";
import { linesOf } from "./recording.ts";
import { Run } from "./script.ts";

const read = (name: string) => readFileSync(new URL(name, import.meta.url), "utf8");
const recordings = readdirSync(new URL(".", import.meta.url)).flatMap((name) => {
  const level = Number(/^level-(\d+)\.txt$/.exec(name)?.[1]);
  return Number.isNaN(level) ? [] : [...linesOf(read(name))].map(([seed, lines]) => ({ level, seed, lines }));
});

test("replaying recorded protocol level 0 batches produces the same results and state as in release 0.1.0", () => {
  const recording = JSON.parse(read("level-0.json")) as Recording;
  const machine = new Machine(firstView(recording));
  expect(recording.batches.length).toBeGreaterThan(40);
  for (const [index, batch] of recording.batches.entries()) {
    expect(machine.outcomeOf(Buffer.from(batch, "base64")), `batch ${index + 1}`).toBe(recording.outcomes[index]);
  }
});

test("the backward compatibility tests have recorded executions for protocol levels 1 to 13", () => {
  expect(recordings.map(({ level }) => level)).toEqual(
    expect.arrayContaining(Array.from({ length: LEVEL_13 }, (_, at) => at + 1)),
  );
});

test.each(sampled(3, recordings))(
  "random batches (seed $seed) at protocol level $level give the results and state recorded at that level's release",
  ({ level, seed, lines }) => {
    const run = new Run(level, seed);
    expect(lines.length).toBeGreaterThan(40);
    for (const line of lines) {
      // Restarts must not change the outcome.
      if (run.machine.instance % 16 === 15) run.machine.restart();
      expect(
        run.next(),
        `see: node test/unit/service/recorded/record.ts ${level} ${seed} ${run.machine.instance}`,
      ).toBe(line);
    }
    expect(run.machine.executor.level).toBe(level);
  },
);
