/** Pauses after large reads (protocol section 8, "Work and results"). */
import { expect, it } from "vitest";
import { ReadPauses } from "../../../server/requests/read-pauses.ts";

const LARGE = 1_000_000;

function replica() {
  let nowUs = 1_000_000;
  const pauses = new ReadPauses({ nowUs: () => nowUs });
  return {
    write: (client: string) => pauses.ordered([{ client }]),
    wait(us: number) {
      nowUs += us;
    },
    /** Returns the pause that follows. */
    read(client: string, cost = LARGE, tookUs = 20_000) {
      const sinceUs = nowUs;
      nowUs += tookUs;
      pauses.read(client, { cost, sinceUs });
      return (pauses.endUs(client) ?? nowUs) - nowUs;
    },
  };
}

it("the only active client is never paused after large reads", () => {
  const { write, read } = replica();
  write("a");
  expect([read("a", 1_000), read("a"), read("a")]).toEqual([0, 0, 0]);
});

it("a large read pauses its client for ten times its duration, but only if another client wrote recently", () => {
  const { write, read, wait } = replica();
  write("b");
  write("a");
  expect(read("a")).toBe(200_000);
  wait(200_000);
  expect(read("a")).toBe(0);
});

it("a large reader is paused in favour of a small reader, but not of an equally large one", () => {
  const { read } = replica();
  expect([read("b"), read("a")]).toEqual([0, 0]);
  read("c", 1_000, 10);
  expect(read("a")).toBe(200_000);
});

it("a stall of the process during a small read does not cause a pause for its client", () => {
  const { write, read } = replica();
  write("b");
  expect(read("a", 4_000, 500_000)).toBe(0);
  write("b");
  expect(read("a", 10_000, 500_000)).toBe(0);
});

it("short read pauses accumulate until they are long enough to apply", () => {
  const { write, read } = replica();
  write("b");
  expect(Array.from({ length: 3 }, () => read("a", 5_000, 100))).toEqual([0, 2_000, 3_000]);
});
