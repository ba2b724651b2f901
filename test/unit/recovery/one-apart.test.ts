// Tier: slow-unit
/**
 * The cluster is stalled, and the running members are one instance apart, so nothing proves the newer instance
 * (decision 021). Its batch is executed on trial.
 */
import { describe, expect, it } from "vitest";
import type { TransferInput } from "../../../server/recovery/transfer-contract.ts";
import { cluster, flipped, lying, type Setup } from "./cluster.ts";
import { signedStatus } from "./history.ts";

const AT = 300;

/** Member 0 is at instance 300 and member 1 at 301. Each has a checkpoint and a root only at its own instance. */
function oneApart(options: { older?: Setup; newer?: Setup; third?: Setup } = {}) {
  const { older, newer, third = { down: true } } = options;
  return cluster(
    1,
    [
      { height: AT, checkpoints: [AT], neverTakes: true, ...older },
      { height: AT + 1, checkpoints: [AT + 1], neverTakes: true, ...newer },
      third,
    ],
    { length: AT + 1 },
  );
}

describe("state transfer from stalled peers, one of them an instance ahead", () => {
  it("n = 4, one down: confirms the older state by tentatively executing the newer batch on it", () => {
    const { run } = oneApart();
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.accepted).toMatchObject({ place: { instance: AT }, settledFrom: AT + 1 });
    expect(run.of("try").map(({ batch }) => batch.instance)).toEqual([AT + 1]);
    expect(run.blamed).toEqual([]);
  });

  it("succeeds from an earlier checkpoint plus the log up to the older peer's instance", () => {
    const { run } = oneApart({ older: { checkpoints: [200] } });
    run.until(60);
    expect(run.right).toBe(true);
    expect(run.accepted).toMatchObject({ place: { instance: AT }, settledFrom: AT + 1 });
  });

  it("n = 7, two down: succeeds although fewer than f+1 peers have the newer instance", () => {
    const older: Setup = { height: AT, checkpoints: [AT], neverTakes: true };
    const newer: Setup = { height: AT + 1, checkpoints: [AT + 1], neverTakes: true };
    const { run } = cluster(2, [older, { ...older }, { ...newer }, { ...newer }, { down: true }, { down: true }], {
      length: AT + 1,
    });
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.accepted?.settledFrom).toBe(AT + 1);
  });

  it("executes no batch tentatively if enough peers can prove the newer instance", () => {
    const { run } = oneApart({ third: { height: AT + 1, neverTakes: true } });
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.of("try")).toEqual([]);
    expect(run.accepted).toMatchObject({ place: { instance: AT + 1 }, settledFrom: 0 });
  });

  it("does not wait for proof of the newer instance from a peer that has gone silent", () => {
    let answers = 0;
    const gone: Setup = { height: AT + 1, neverTakes: true, lie: (message) => (answers++ === 0 ? message : null) };
    const { run, peers } = oneApart({ newer: { checkpoints: [], roots: [AT + 1] }, third: gone });
    const third = peers[2];
    if (third) third.status = () => signedStatus(third.id, 0, third.options.history.digest(0));
    run.until(60);
    expect(run.accepted).toMatchObject({ place: { instance: AT }, settledFrom: AT + 1 });
  });

  it.each([
    ["without a proof", { place: { instance: AT }, settledFrom: AT + 1 }],
    ["and proves it", { place: { instance: AT + 1 }, settledFrom: 0 }],
  ])("succeeds if the older peer decides the newer batch while it is tentatively executed, %s", (how, accepted) => {
    const { run, peers, history } = oneApart();
    if (how === "without a proof")
      Object.assign(peers[0] ?? {}, { status: () => signedStatus(0, AT, history.digest(AT)) });
    // A trial ends between two ticks, so its result is held back until the older peer has reported the instance.
    let ticks = 0;
    const held: TransferInput[] = [];
    const input = run.input.bind(run);
    run.input = (given) => void (given.type === "tried" ? held.push(given) : input(given));
    run.until(30, () => {
      const [older] = peers;
      const [tried] = held;
      if (!older || !tried) return;
      older.options.height = AT + 1;
      if (++ticks === 10) input(tried);
    });
    expect(held).toHaveLength(1);
    expect(run.right).toBe(true);
    expect(run.accepted).toMatchObject(accepted);
  });

  it("does not accept a forged state from the older peer, and drops no peer on a single mismatch", () => {
    const { run } = oneApart({ older: { extra: { evil: "1" } } });
    run.until(30);
    expect(run.accepted).toBeNull();
    expect(run.of("try")).toHaveLength(1);
    expect(run.dropped).toEqual([]);
  });

  it("accepts a forged value that the next batch overwrites, and is correct after that batch", () => {
    // Instance 301 writes z1: only the state before that is false.
    const { run, history } = oneApart({ older: { extra: { z1: "evil" } } });
    run.until(30);
    expect(run.accepted).toMatchObject({ place: { instance: AT }, settledFrom: AT + 1 });
    expect(run.right).toBe(false);
    expect(run.rightAfter(history.batch(AT + 1))).toBe(true);
  });

  it.each<[string, Setup]>([
    ["a forged state hash", { rootExtra: { evil: "1" } }],
    ["a modified batch", { lie: lying("HISTORY", (m) => ({ ...m, batches: m.batches.map(flipped) })) }],
    ["a malformed batch", { lie: lying("HISTORY", (m) => ({ ...m, batches: [new Uint8Array(3)] })) }],
    ["a batch from another history", { lie: lying("HISTORY", (m) => ({ ...m, previous: "x".repeat(32) })) }],
  ])("does not retry a newer peer that sends %s, and finishes when a correct peer returns", (_name, newer) => {
    const { run, peers } = oneApart({ newer });
    run.until(20);
    expect(run.accepted).toBeNull();
    expect(run.of("try").length).toBeLessThanOrEqual(1);
    const third = peers[2];
    if (third) Object.assign(third.options, { down: false, height: AT, neverTakes: false });
    run.until(60);
    expect(run.right).toBe(true);
    expect(run.accepted?.settledFrom).toBe(0);
    expect(run.of("try").length).toBeLessThanOrEqual(1);
  });

  describe("after a trial may have ended the previous process", () => {
    const older: Setup = { height: AT, checkpoints: [AT], neverTakes: true };
    const newer: Setup = { height: AT + 1, checkpoints: [AT + 1], neverTakes: true };
    const down: Setup = { down: true };

    it("does not try the suspect's batch while a correct member is still computing its root", () => {
      const slow: Setup = { height: AT, checkpoints: [], roots: [], neverTakes: true };
      const { run, peers } = cluster(1, [older, newer, slow], { length: AT + 1, suspects: [1] });
      run.until(8);
      Object.assign(peers[2] ?? {}, { roots: [AT] });
      expect(run.until(30).right).toBe(true);
      expect(run.of("try")).toEqual([]);
    });

    it("tries the suspect's batch in the end if nothing else confirms the state", () => {
      const { run } = cluster(1, [older, newer, down], { length: AT + 1, suspects: [1, 0] });
      expect(run.until(200).right).toBe(true);
      expect(run.of("try").map(({ confirmer }) => confirmer)).toEqual([1]);
    });

    it("tries the batch of the oldest suspect first", () => {
      const setups = [older, { ...older, roots: [] }, newer, newer, down, down];
      const { run } = cluster(2, setups, { length: AT + 1, suspects: [3, 2] });
      expect(run.until(60).right).toBe(true);
      expect(run.of("try").map(({ confirmer }) => confirmer)).toEqual([3]);
    });
  });

  it("asks another peer for the newer batch if the first one is silent", () => {
    const newer: Setup = { height: AT + 1, checkpoints: [AT + 1], neverTakes: true };
    const silent = lying("HISTORY", () => null);
    const older: Setup = { height: AT, checkpoints: [AT], neverTakes: true };
    const { run } = cluster(
      2,
      [older, { ...older, roots: [] }, { ...newer, lie: silent }, { ...newer }, { down: true }, { down: true }],
      { length: AT + 1 },
    );
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.accepted?.settledFrom).toBe(AT + 1);
  });
});
