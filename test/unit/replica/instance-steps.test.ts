/**
 * The record of one instance in /status: which instances are kept, what their times mean, and that no message can make
 * it grow.
 */
import { beforeEach, expect, test } from "vitest";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Decision } from "../../../server/consensus/state/contract.ts";
import { StepRecorder } from "../../../server/replica/instance-steps.ts";

const [RIGHT, WRONG] = [latin1(new Uint8Array(32).fill(1)), latin1(new Uint8Array(32).fill(2))];
const SELF = 1;

let nowUs: number;
let regency: number;
let recorder: StepRecorder;

beforeEach(() => {
  nowUs = 1_000_000;
  regency = 0;
  recorder = new StepRecorder({
    self: SELF,
    nowUs: () => nowUs,
    regency: () => regency,
    leader: (number) => number,
    lastDecided: 10,
  });
});

function message(type: "PROPOSE" | "WRITE" | "ACCEPT", instance: number, fields: object = {}): Message {
  return {
    type,
    view: 0,
    regency: 0,
    instance,
    digest: RIGHT,
    ...batchAt(Date.UTC(2030)),
    ...fields,
  } as unknown as Message;
}

function batchAt(timestampMs: number): { batch: Uint8Array } {
  return { batch: encodeBatch({ instance: 1, timestampMs, requests: [] }) };
}

function decide(instance: number, timestampMs: number): void {
  recorder.decided({
    instance,
    digest: RIGHT,
    batch: { instance, timestampMs, requests: [{}] },
  } as unknown as Decision);
}

/** One instance that takes 500 microseconds. */
function run(instance: number, timestampMs: number): void {
  recorder.received(0, message("PROPOSE", instance, batchAt(timestampMs)));
  nowUs += 100;
  recorder.sent(message("WRITE", instance));
  nowUs += 200;
  recorder.sent(message("ACCEPT", instance));
  nowUs += 150;
  decide(instance, timestampMs);
  nowUs += 50;
  recorder.executed(instance);
}

test("the consensus timings in /status are relative to the PROPOSE, and include late votes and votes for another batch", () => {
  recorder.received(0, message("PROPOSE", 11));
  nowUs += 100;
  recorder.received(2, message("WRITE", 11, { digest: WRONG }));
  recorder.received(2, message("WRITE", 11));
  recorder.sent(message("WRITE", 11));
  nowUs += 300;
  decide(11, 5_000);
  nowUs += 30;
  recorder.executed(11);
  recorder.received(3, message("ACCEPT", 11));
  expect(recorder.kept).toEqual([
    {
      instance: 11,
      leader: 0,
      timestampMs: 5_000,
      digest: "01".repeat(32),
      requests: 1,
      writes: { 1: 100, 2: 100 },
      accepts: { 3: 430 },
      otherVotes: [2],
      decidedUs: 400,
      executedUs: 430,
    },
  ]);
});

test("the consensus timings in /status cover only the first instance of each second, for the last four seconds", () => {
  let instance = 10;
  for (const timestampMs of [1_000, 1_400, 1_999, 2_000, 3_100, 3_200, 4_000, 5_000, 6_000])
    run(++instance, timestampMs);
  expect(recorder.kept.map(({ timestampMs }) => timestampMs)).toEqual([3_100, 4_000, 5_000, 6_000]);
});

test("the consensus timings in /status omit batches learned by catch-up, and messages of other instances or leader terms", () => {
  decide(11, 1_000);
  recorder.received(2, message("WRITE", 5));
  recorder.received(2, message("WRITE", 2 ** 50));
  recorder.received(2, message("PROPOSE", 12, { regency: 9 }));
  decide(12, 2_000);
  expect(recorder.kept).toEqual([]);
});

test("the consensus timings in /status restart for an instance that is proposed again in a new leader term", () => {
  recorder.received(0, message("PROPOSE", 11));
  regency = 1;
  nowUs += 2_000_000;
  recorder.received(1, message("PROPOSE", 11, { regency: 1 }));
  nowUs += 700;
  decide(11, 1_000);
  expect(recorder.kept).toMatchObject([{ leader: 1, decidedUs: 700 }]);
});

test("the consensus timings in /status ignore a PROPOSE from a non-leader, and an instance with votes only for another batch", () => {
  recorder.received(2, message("PROPOSE", 11));
  run(11, 5_000);
  expect(recorder.kept).toMatchObject([{ instance: 11, leader: 0, decidedUs: 450 }]);
  recorder.received(0, message("PROPOSE", 12));
  recorder.received(2, message("WRITE", 12, { digest: WRONG }));
  decide(12, 6_000);
  expect(recorder.kept).toHaveLength(1);
});
