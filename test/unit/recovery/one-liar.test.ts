// Tier: slow-unit
/**
 * No single member's word prolongs or ends a transfer for good (protocol section 6, "Waits, and reasons to give up").
 * Unless a test says otherwise, the cluster is stalled: member 0 is at instance 300, member 1 at 301, and member 2
 * lies.
 */
import { expect, it } from "vitest";
import { OFFERED_ROOTS_MAX } from "../../../protocol/base/limits.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { Patience } from "../../../server/recovery/patience.ts";
import { cluster, flipped, lying, type Setup } from "./cluster.ts";
import { signedRoot } from "./history.ts";
import type { Run, RunOptions } from "./run.ts";

const AT = 300;
const LAST = AT + 1;
const OLDER: Setup = { height: AT, checkpoints: [AT] };
const NEWER: Setup = { height: LAST, checkpoints: [LAST] };
const falseRoot = (member: number, instance: number) => signedRoot(member, instance, "x".repeat(32));

/** Sends nothing but this offer. */
function liar(fields: () => Partial<MessageOf<"OFFER">>): Setup {
  const lie: Setup["lie"] = (message) => (message.type === "OFFER" ? { ...message, ...fields() } : null);
  return { height: AT, checkpoints: [], neverTakes: true, lie };
}

const stalled = (setups: readonly Setup[], options: Partial<RunOptions> = {}) =>
  cluster((setups.length / 3) | 0, setups, { length: LAST, ...options });

const trickle = (from: number) => (run: Run) =>
  run.input({ type: "progress", from, progress: { type: "HISTORY", bytes: 1 } });

let offers = 0;
it.each<[string, () => Partial<MessageOf<"OFFER">>]>([
  ["claims the last instance", () => ({ decided: LAST })],
  ["claims it every other time", () => ({ decided: AT + (offers++ % 2) })],
  ["offers the last batch", () => ({ decided: LAST, logFirst: 1 })],
  ["signs a false root there", () => ({ decided: LAST, roots: [falseRoot(2, LAST)] })],
])("a trial confirms the first donor within seconds, although a member %s and trickles", (_, fields) => {
  const { run } = stalled([{ ...OLDER, checkpoints: [200] }, NEWER, liar(fields)], { optional: true });
  run.until(20, trickle(2));
  expect(run.accepted).toMatchObject({ place: { instance: AT }, settledFrom: LAST });
  expect(run.of("needless")).toEqual([]);
});

it("members are asked for roots although a false root seems to suffice", () => {
  const newer = { ...NEWER, checkpoints: [100] };
  const { run } = stalled([OLDER, newer, liar(() => ({ decided: LAST, roots: [falseRoot(2, LAST)] }))]);
  expect(run.until(9).right).toBe(true);
  expect(run.donors).toEqual([0]);
});

it("a member below the fetched state is asked for a root at its own instance", () => {
  // Its own checkpoint is no newer than the state that the replica has.
  const { run } = stalled([{ ...OLDER, checkpoints: [60] }, NEWER, { down: true }], { position: 100 });
  run.until(6);
  expect(run.donors).toEqual([1]);
  expect(run.sent("FETCH_OFFER").findLast(({ to }) => to === 0)?.message.rootsFrom).toBe(AT);
});

it("an attempt lasts until a signer's slow batch has arrived, although another checkpoint seems confirmed", () => {
  const newer = { ...NEWER, lie: lying("HISTORY", () => null) };
  const { run, peers } = stalled([OLDER, newer, liar(() => ({ roots: [falseRoot(2, LAST)] }))]);
  run.until(45, trickle(1));
  Object.assign(peers[1]?.options ?? {}, { lie: undefined });
  expect(run.until(3).right).toBe(true);
  expect(run.donors).toEqual([1, 0]);
});

it("a signer that trickles its batch for ever does not keep the attempt from ending", () => {
  const forged = { ...OLDER, checkpoints: [AT], extra: { evil: "1" }, neverTakes: true };
  const trickling = { ...NEWER, lie: lying("HISTORY", () => null) };
  const { run } = stalled([forged, trickling, { down: true }]);
  run.until(70, trickle(1));
  expect(run.dropped[0]).toBe("0 ROOTS_MISSING");
});

it("a signer is asked again after an empty answer, because it may have to fetch the batch first", () => {
  let answers = 0;
  const lie = lying("HISTORY", (message) => (answers++ < 2 ? { ...message, batches: [] } : message));
  const { run } = stalled([OLDER, { ...NEWER, logFirst: LAST, lie }, { down: true }]);
  expect(run.until(12).right).toBe(true);
  expect(run.donors).toEqual([0]);
});

it("a checkpoint one instance below a claim is used although nobody offers the log after it", () => {
  const fetched = { ...NEWER, lie: lying("OFFER", (offer) => ({ ...offer, logFirst: 0 })) };
  const older = { ...OLDER, lie: fetched.lie };
  const { run } = stalled([older, fetched, liar(() => ({ decided: LAST, logFirst: 0 }))]);
  expect(run.until(10).right).toBe(true);
});

it("a false root at an unprovable instance does not keep a replica from the log that would do", () => {
  const rootless = { height: 100, checkpoints: [60], neverTakes: true };
  const roots = [falseRoot(2, LAST)];
  const { run } = stalled([{ ...NEWER, checkpoints: [200] }, rootless, liar(() => ({ decided: LAST, roots }))], {
    optional: true,
    position: 100,
  });
  run.until(80, trickle(2));
  expect(run.of("needless")).toHaveLength(1);
});

it("each return to the log makes the next transfer wait longer for roots", () => {
  const patience = new Patience();
  const setups = [NEWER, { height: 100, checkpoints: [60], neverTakes: true }, liar(() => ({ logFirst: 1 }))];
  const fallsBack = () => stalled(setups, { optional: true, position: 100, patience }).run.until(15).of("needless");
  expect([fallsBack().length, fallsBack().length]).toEqual([1, 0]);
});

const GIB = 2 ** 30;
const HUGE: Setup = {
  ...OLDER,
  lie: lying("OFFER", (offer) => ({ ...offer, checkpoints: offer.checkpoints.map((c) => ({ ...c, bytes: GIB })) })),
};

it.each([
  ["is fetched in the end", 2 * GIB, [1, 0]],
  ["is not fetched if it would take most of the disk", 1.5 * GIB, [1]],
])("a checkpoint from before a batch that has shrunk the other state %s", (_, diskFreeBytes, donors) => {
  const { run } = stalled([HUGE, NEWER, { down: true }], { diskFreeBytes });
  expect(run.until(200).donors).toEqual([1]);
  expect(run.until(60).donors.slice(0, 2)).toEqual(donors);
});

const madeUp = (instance: number) => {
  const digest = "x".repeat(32);
  return { instance, digest, timestampMs: 0, chunks: 1, bytes: 1, manifest: digest };
};

it("a replica whose transfer nobody can confirm returns to the leader change, although nobody offers the log", () => {
  const useless = liar(() => ({ logFirst: 0, checkpoints: [madeUp(1)] }));
  const { run } = stalled([{ down: true }, { ...NEWER, logFirst: 0 }, useless], { optional: true, position: AT });
  expect(run.until(70).of("needless")).toHaveLength(1);
  expect(run.donors).toEqual([1]);
});

it("a checkpoint that is offered only while it cannot be chosen does not count as an untried donor for ever", () => {
  const phantom = (): MessageOf<"OFFER">["checkpoints"] => [madeUp(run.transfer.state.donor === null ? 0 : AT)];
  const setups = [{ down: true }, { ...NEWER, logFirst: 0 }, liar(() => ({ logFirst: 0, checkpoints: phantom() }))];
  const { run, peers } = stalled(setups, { optional: true });
  const input = run.input.bind(run);
  run.input = (given) => {
    // It withdraws the checkpoint just before each search.
    const offer =
      given.type === "discarded" && peers[2]?.answer({ type: "FETCH_OFFER", view: 0, regency: 0, rootsFrom: 0 });
    if (offer) input({ type: "message", from: 2, message: offer });
    input(given);
  };
  expect(run.until(200).of("needless")).toHaveLength(1);
  expect(run.donors).toEqual([1, 1]);
});

it("a member that withdraws each root before the state gets there cannot lead it past the others' roots", () => {
  const rootless = { checkpoints: [100], neverTakes: true };
  let first = 200;
  const changing = liar(() => ({
    decided: 400,
    roots: Array.from({ length: OFFERED_ROOTS_MAX }, (_, at) => falseRoot(2, first + at)),
  }));
  // The log arrives only after the first roots are gone.
  let sendsLog = false;
  const lie = lying("HISTORY", (message) => (sendsLog ? message : null));
  const setups = [{ ...rootless, checkpoints: [120], lie }, { ...rootless, lie }, changing];
  const { run } = cluster(1, setups, { length: 400 });
  run.until(2);
  first = 300;
  run.until(2);
  sendsLog = true;
  run.until(8);
  expect(run.of("computeRoot").map(({ instance }) => instance)).toEqual([200]);
});

it("a trial starts although new batches keep arriving far above the state", () => {
  // The donor keeps its request open most of the time, so that the others are asked for the later batches.
  const late: { atUs: number; message: MessageOf<"HISTORY"> }[] = [];
  const lie = lying("HISTORY", (message) => {
    late.push({
      atUs: run.nowUs + 800_000,
      message: { ...message, batches: message.batches.slice(0, 1).map(flipped), proof: null },
    });
    return null;
  });
  const { run, history, peers } = cluster(1, [
    { checkpoints: [390], roots: [134], logFirst: 201 },
    { checkpoints: [358], logFirst: 201, down: true },
    { checkpoints: [133], neverTakes: true, lie },
  ]);
  run.until(100, ({ nowUs }) => {
    Object.assign(peers[1]?.options ?? {}, { down: nowUs < 1_500_000 });
    if (nowUs % 2_000_000 === 0) history.grow(history.length + 1);
    for (const { message } of late.splice(0, late.filter(({ atUs }) => atUs <= nowUs).length)) run.deliver(2, message);
  });
  expect(run.donors[0]).toBe(2);
  expect(run.right).toBe(true);
});

it("a batch that no quorum has voted on is not tried, so it cannot leave a true state unsettled", () => {
  const lie = lying("OFFER", (offer) => ({ ...offer, newest: null }));
  const { run } = stalled([OLDER, { down: true }, { ...NEWER, lie }]);
  expect(run.until(30).of("try")).toEqual([]);
  expect(run.accepted).toBeNull();
});

it("f faulty members and a second one that lags cannot end a transfer before the others have answered", () => {
  const behind = { height: 0, checkpoints: [], neverTakes: true };
  const late = { down: true };
  const { run } = cluster(2, [behind, behind, behind, late, late, late], { optional: true });
  expect(run.until(5).of("needless")).toEqual([]);
});
