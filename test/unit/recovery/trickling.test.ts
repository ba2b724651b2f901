/**
 * A faulty member that answers just before each timeout cannot hold up a state transfer (protocol section 6,
 * "Trickling").
 */
import { expect, it } from "vitest";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { cluster, lying, type Setup } from "./cluster.ts";
import type { Peer } from "./peer.ts";
import type { Run } from "./run.ts";

const TRICKLE_US = 900_000;
const FAULTY: Setup = { checkpoints: [], neverTakes: true };

/** Makes the peer send one batch for each request. Returns what `Run.until` must call to deliver it. */
function trickle(peer: Peer): (run: Run) => void {
  const answer = peer.answer.bind(peer);
  let held: Message | null = null;
  peer.answer = (message) => {
    if (message.type !== "FETCH_HISTORY") return answer(message);
    held = answer({ ...message, to: message.from });
    return null;
  };
  return (run) => {
    if (held && run.nowUs % TRICKLE_US === 0) run.deliver(peer.id, held);
  };
}

it.each([
  ["another member", 1],
  ["only the checkpoint's source", 990],
])("state transfer is not delayed by a member that sends the log very slowly if %s has it too", (_, logFirst) => {
  const { run, peers } = cluster(1, [FAULTY, { checkpoints: [200] }, { checkpoints: [990], logFirst }], {
    length: 1_000,
  });
  expect(run.until(5, trickle(peers[0] as Peer)).right).toBe(true);
  expect(run.donors).toEqual([1]);
});

it("state transfer is not delayed by a member that keeps reconnecting instead of sending the log", () => {
  const silent = { ...FAULTY, lie: lying("HISTORY", () => null) };
  const { run } = cluster(1, [silent, { checkpoints: [200] }, { checkpoints: [990] }], { length: 1_000 });
  run.until(5, ({ nowUs }) => {
    if (nowUs % TRICKLE_US === 0) run.input({ type: "connected", peer: 0 });
  });
  expect(run.right).toBe(true);
});

it("state transfer switches to another checkpoint if the only peer with the log after the first one sends it very slowly", () => {
  const { run, peers } = cluster(1, [
    { checkpoints: [100] },
    { checkpoints: [390], logFirst: 380 },
    { checkpoints: [], logFirst: 380 },
  ]);
  expect(run.until(70, trickle(peers[0] as Peer)).right).toBe(true);
  expect(run.dropped).toEqual(["0 SLOW"]);
});

it("state transfer drops a very slow checkpoint source even if all other sources have already failed once", () => {
  let failing = true;
  const lie = lying("MANIFEST", (message) => (failing ? null : message));
  const correct = { checkpoints: [390], logFirst: 380, lie };
  const { run, peers } = cluster(1, [{ checkpoints: [100] }, correct, correct]);
  const deliver = trickle(peers[0] as Peer);
  run.until(15, deliver);
  failing = false;
  expect(run.until(70, deliver).right).toBe(true);
  expect(run.dropped).toEqual(["1 STALLED", "2 STALLED", "0 SLOW"]);
});

it("state transfer drops a checkpoint of a made-up instance even if all other sources have already failed once", () => {
  let failing = true;
  const correct = { checkpoints: [390], lie: lying("MANIFEST", (message) => (failing ? null : message)) };
  const { run } = cluster(1, [{ checkpoints: [390], heightLie: 1_000_000, neverTakes: true }, correct, correct]);
  run.until(15);
  failing = false;
  expect(run.until(130).right).toBe(true);
  expect(run.dropped).toEqual(["1 STALLED", "2 STALLED", "0 ROOTS_MISSING"]);
});
