import { expect, it } from "vitest";
import { searched } from "../../support/soak.ts";
import { drawOddPlan } from "../plan.ts";
import { runSeed } from "../run.ts";
import { replayOf } from "../totals.ts";

/** Seeds that found what no other test did, and why. */
const KEPT_SEEDS: readonly (readonly [number, string])[] = [
  [3002802, "the last three up: one fetches a state, the others stand one instance apart (decision 021)"],
  [8004724, "a synchronizer whose state came with a checkpoint of the very instance that its SYNC has to carry"],
  [8007060, "a clean stop while a replica leaves for a transfer"],
  [9000183, "crash mode: a view of three begins while one is down"],
  [9000715, "a liar shows a replica that is no member a vote of its own"],
  [9001895, "the journal is lost in a later view than the one in which the replica starts again"],
  [9002897, "the state is lost, and with it that the replica was in the next view already"],
  [22009401, "one view behind, with the log at members of the next view alone"],
  [23002715, "a client that was away while all the members it knew of were replaced"],
  [25000456, "a STOPDATA that nobody took, of a replica that lost its journal"],
  [25000540, "in crash mode a checkpoint with log above it that only a dead replica had"],
  [28003933, "a client cut off while every member it knew of was replaced, and nobody of them is left to tell it"],
  [
    29000140,
    "a disk rolled back to when an earlier loss was still remembered, and nobody left who saw the votes since",
  ],
  [36015756, "in crash mode a damaged journal shows it, or the disk would have gone back in time by its newest write"],
  [33006341, "a regency that a lost replica had installed, and all others asked for and forgot in their restarts"],
  [32015151, "a certificate came with a fetched state, and the only one that held its batch is dead"],
  [26000073, "two leaders in turn that are dead, when T has doubled several times"],
  [25000808, "a write that is needed to settle, still under way when all else has"],
  [21003886, "a vote that the bound of a lost journal covered is shown again when nothing is forgotten any more"],
  [20000672, "two fetch a state from the only one that has it, and each waits for the other to bear witness"],
  [37000613, "a disk rolled back, and full when that was to be written down"],
  [37008720, "the same, and whoever showed it has restarted since"],
  [42001798, "a disk rolled back, which matters no more by the time that it is full"],
  [43003213, "a fetched state whose witness stands where the log was provable as long as a dead replica lived"],
  [44014428, "a fetched state, and a journal whose newest accept record names another batch than was decided"],
  [49002430, "a regency that was told of before it was on disk, and forgotten in a restart by who told of it"],
  [49001732, "a process learns that its disk was rolled back, cannot write that down, and takes it with it"],
  [47007944, "the only replica with a checkpoint is dead, and whoever fetches it has what the others need to go on"],
  [42001009, "an ACCEPT sent again after its instance went to another batch"],
  [80018103, "a client whose clock was ahead, set right while there are as many clients as there may be"],
  [9010718, "the last batch of a view is decided by a replica that waits to hear what it may have said"],
  [830004630, "agreed time begins more than an hour before the time of the administrator who raises the level"],
];

it.each(KEPT_SEEDS.slice(0, searched(KEPT_SEEDS.length, 5)))("%i, which failed once, passes: %s", async (seed) => {
  const report = await runSeed({ seed, plan: drawOddPlan(seed) });
  expect(report.failure, `${replayOf(report)} --odd`).toBeNull();
});
