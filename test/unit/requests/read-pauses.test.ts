/** Pauses after large reads (protocol section 8, "Work and results"). */
import { expect, it } from "vitest";
import { ReadPauses } from "../../../server/requests/read-pauses.ts";

const LARGE = 1_000_000;

function replica(ordersForOthers?: (client: string) => boolean) {
  let nowUs = 1_000_000;
  const pauses = new ReadPauses({ nowUs: () => nowUs }, ordersForOthers);
  return {
    write: (client: string, commandsByRequest = [1]) =>
      pauses.ordered(commandsByRequest.map((length) => ({ client, commands: { length } }))),
    pauseOf: (client: string) => (pauses.endUs(client) ?? nowUs) - nowUs,
    wait(us: number) {
      nowUs += us;
    },
    /** Returns the pause that follows. */
    read(client: string, cost = LARGE, tookUs = 20_000, isSequential = false) {
      const sinceUs = nowUs;
      nowUs += tookUs;
      pauses.read(client, { cost, sinceUs, isSequential });
      return (pauses.endUs(client) ?? nowUs) - nowUs;
    },
  };
}

it("a replica never throttles the only active client after large reads", () => {
  const { write, read } = replica();
  write("a");
  expect([read("a", 1_000), read("a"), read("a")]).toEqual([0, 0, 0]);
});

it("a client's reads wait after a long one, but only while another's request is being ordered, and not for ever", () => {
  let isOrdering = false;
  const { read, pauseOf, wait } = replica(() => isOrdering);
  expect([read("a"), read("a", LARGE, 2_000)]).toEqual([0, 0]);
  isOrdering = true;
  expect([pauseOf("a"), pauseOf("b")]).toEqual([198_000, 0]);
  wait(198_000);
  expect(pauseOf("a")).toBe(0);
});

it("a replica pauses a client for ten times the duration of its large read, but only if another client wrote recently", () => {
  const { write, read, wait } = replica();
  write("b");
  write("a");
  expect(read("a")).toBe(200_000);
  wait(200_000);
  expect(read("a")).toBe(0);
});

it("a replica pauses a client with large reads in favour of one with small reads, but not of one with equally large reads", () => {
  const { read } = replica();
  expect([read("b"), read("a")]).toEqual([0, 0]);
  read("c", 1_000, 10);
  expect(read("a")).toBe(200_000);
});

it("a replica does not throttle a client whose small read was slow only because the process stalled", () => {
  const { write, read } = replica();
  write("b");
  expect(read("a", 4_000, 500_000)).toBe(0);
  write("b");
  expect(read("a", 10_000, 500_000)).toBe(0);
});

it("a replica adds up the short throttling pauses for a client's reads until they are long enough to apply", () => {
  const { write, read } = replica();
  write("b");
  expect(Array.from({ length: 3 }, () => read("a", 5_000, 100))).toEqual([0, 2_000, 3_000]);
});

it.each([
  [20, 0],
  [50, 12_500],
  [100, 100_000],
  [1_000, 100_000],
])(
  "with %i writes or small reads a second, a replica pauses a list for %i µs after a page of 10 ms",
  (rate, pauseUs) => {
    for (const writes of [true, false]) {
      const { write, read, wait } = replica();
      for (let count = 0; count < 20; count++) {
        wait(1_000_000 / rate);
        if (writes) write("b");
        else read("b", 1_000, 0);
      }
      expect(read("a", LARGE, 10_000, true)).toBe(pauseUs);
    }
  },
);

it("a replica gives a list the whole pause if many writes arrive in few batches", () => {
  for (const commandsByRequest of [[64], Array<number>(64).fill(1)]) {
    const { write, read, wait } = replica();
    write("b", commandsByRequest);
    wait(50_000);
    expect(read("a", LARGE, 10_000, true)).toBe(100_000);
  }
});

it("a replica gives a list the whole pause if another large reader would fill a shorter one", () => {
  const { write, read } = replica();
  write("writer");
  expect(read("a", LARGE, 10_000, true)).toBe(0);
  read("small", 1_000, 0);
  expect(read("b", LARGE, 10_000, true)).toBe(100_000);
});

/** The pause after a page of 50 ms that follows the earlier pages, while another client writes at this rate. */
function pauseAfterSlowPage(earlierUs: readonly number[], rate: number): number {
  const { write, read, wait } = replica();
  const readPage = (tookUs: number): number => {
    for (let count = 0; count < rate; count++) {
      wait(1_000_000 / rate);
      write("b");
    }
    return read("a", LARGE, tookUs, true);
  };
  earlierUs.forEach(readPage);
  return readPage(50_000);
}

const pages = (count: number, tookUs: number): number[] => Array<number>(count).fill(tookUs);

it("one slow page of a list gets the whole pause if the others are busy, but not if they write occasionally", () => {
  expect([100, 20].map((rate) => pauseAfterSlowPage(pages(15, 10_000), rate))).toEqual([500_000, 4_000]);
});

it("a reader cannot shorten its pause with many short reads, or with quick pages long ago", () => {
  expect(pauseAfterSlowPage(pages(15, 1_000), 20)).toBe(500_000);
  expect(pauseAfterSlowPage([...pages(100, 10_000), ...pages(6, 50_000)], 20)).toBe(500_000);
});
