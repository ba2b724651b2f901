/** The event-by-event checkers: each gets a correct run, and the same run with one violation. */
import { describe, expect, test } from "vitest";
import { AgreementChecker } from "../../simulation/checkers/agreement.ts";
import { LivenessChecker } from "../../simulation/checkers/liveness.ts";
import { MemoryChecker } from "../../simulation/checkers/memory.ts";
import { StateRootsChecker } from "../../simulation/checkers/state-roots.ts";
import { ValidityChecker } from "../../simulation/checkers/validity.ts";
import { Violation } from "../../simulation/contract.ts";
import { ALICE, BOB, GENESIS, put, request } from "../service/fixtures.ts";
import { CHAIN, digestOf, entryAt, logOf, ruleBroken } from "./fixture.ts";

const log = logOf([[request({ sequence: 1 })], [request({ sequence: 2 }), request({ client: BOB })]]);

describe("agreement checker", () => {
  function agreed(): AgreementChecker {
    const checker = new AgreementChecker(CHAIN);
    for (const replica of [0, 1]) {
      for (const entry of log) {
        checker.decided({ replica, ...entry });
        checker.executed({ replica, ...entry });
      }
    }
    return checker;
  }

  test("accepts equal digests on all replicas, and a repeated decision after a restart", () => {
    const checker = agreed();
    expect(ruleBroken(() => checker.decided({ replica: 0, ...entryAt(log, 2) }))).toBeNull();
    expect(checker.digestOf(2)).toBe(entryAt(log, 2).digest);
  });

  test("detects two replicas that decide different digests for one instance", () => {
    const other = entryAt(logOf([[request({ sequence: 9 })]]), 1);
    expect(ruleBroken(() => agreed().decided({ replica: 2, ...other }))).toBe("agreement");
  });

  test("detects a replica that decides differently after a restart", () => {
    const other = entryAt(logOf([[request({ sequence: 9 })]]), 1);
    expect(ruleBroken(() => agreed().decided({ replica: 0, ...other }))).toBe("agreement");
  });

  test("detects an executed digest that differs from the decided one", () => {
    expect(ruleBroken(() => agreed().executed({ replica: 2, instance: 1, digest: digestOf(9) }))).toBe("agreement");
  });

  test("detects a decided digest that differs from an execution reported earlier", () => {
    const checker = new AgreementChecker();
    checker.executed({ replica: 0, instance: 1, digest: digestOf(9) });
    expect(ruleBroken(() => checker.decided({ replica: 1, ...entryAt(log, 1) }))).toBe("agreement");
  });

  test("detects two different batches under one digest", () => {
    const requests = [request({ sequence: 9 })];
    expect(ruleBroken(() => agreed().decided({ replica: 2, ...entryAt(log, 1), requests }))).toBe("agreement");
    expect(ruleBroken(() => agreed().decided({ replica: 2, ...entryAt(log, 1), timestampMs: 7 }))).toBe("agreement");
  });

  test("detects a digest that does not match its batch or is not chained to the previous instance", () => {
    const wrong = { ...entryAt(log, 1), digest: digestOf(9) };
    expect(ruleBroken(() => new AgreementChecker(CHAIN).decided({ replica: 0, ...wrong }))).toBe("agreement");
    const checker = new AgreementChecker(CHAIN);
    checker.decided({ replica: 0, ...entryAt(log, 1) });
    const unchained = entryAt(logOf([[request({ sequence: 2 })]], GENESIS, 2), 1);
    expect(ruleBroken(() => checker.decided({ replica: 0, ...unchained }))).toBe("agreement");
  });
});

describe("validity checker", () => {
  test("accepts decided requests that their clients issued", () => {
    const checker = new ValidityChecker();
    for (const { requests } of log) for (const one of requests) checker.issued({ client: one.client, request: one });
    for (const entry of log) expect(ruleBroken(() => checker.decided({ replica: 0, ...entry }))).toBeNull();
  });

  test("detects a decided request that differs from the issued one by one byte", () => {
    const checker = new ValidityChecker();
    checker.issued({ client: ALICE, request: request({ commands: [put("key", "a")] }) });
    const requests = [request({ commands: [put("key", "b")] })];
    expect(ruleBroken(() => checker.decided({ replica: 0, instance: 1, requests }))).toBe("validity");
  });

  test("detects a request that one client forged in another's name", () => {
    const checker = new ValidityChecker();
    const forged = request({ client: ALICE });
    checker.issued({ client: BOB, request: forged });
    expect(ruleBroken(() => checker.decided({ replica: 0, instance: 1, requests: [forged] }))).toBe("validity");
  });
});

describe("state root (state hash) checker", () => {
  test("detects different roots for one instance, across replicas or on re-execution", () => {
    const checker = new StateRootsChecker();
    for (const replica of [0, 1, 0]) checker.executed({ replica, instance: 1, root: digestOf(1) });
    checker.executed({ replica: 0, instance: 2, root: digestOf(2) });
    expect(ruleBroken(() => checker.executed({ replica: 1, instance: 2, root: digestOf(1) }))).toBe("state-roots");
    expect(ruleBroken(() => checker.executed({ replica: 0, instance: 1, root: digestOf(2) }))).toBe("state-roots");
  });
});

describe("the simulator's memory bounds checker", () => {
  test("accepts a collection size at its limit and detects one above it", () => {
    const checker = new MemoryChecker({ pending: 4 });
    checker.memory({ replica: 0, counts: { pending: 4, other: 1_000 } });
    expect(checker.peaks.get("other")).toBe(1_000);
    expect(ruleBroken(() => checker.memory({ replica: 0, counts: { pending: 5 } }))).toBe("memory");
  });

  test("throws a setup error if a size that has a limit is never sampled", () => {
    const checker = new MemoryChecker({ pending: 4, futures: 4 });
    checker.memory({ replica: 0, counts: { pending: 1 } });
    expect(() => checker.ended()).toThrow("futures");
    expect(() => checker.ended()).not.toThrow(Violation);
    checker.memory({ replica: 0, counts: { futures: 1 } });
    expect(ruleBroken(() => checker.ended())).toBeNull();
  });
});

describe("liveness checker", () => {
  const call = { id: 1, what: "a put", nowUs: 1_000 };

  test("requires no progress before the faults are healed", () => {
    const checker = new LivenessChecker(500);
    checker.pending(call);
    expect(ruleBroken(() => checker.advanced({ nowUs: 1_000_000 }))).toBeNull();
    expect(ruleBroken(() => checker.ended({ nowUs: 1_000_000 }))).toBeNull();
  });

  test("starts a call's deadline at the healing of faults or at the call, whichever is later", () => {
    const checker = new LivenessChecker(500);
    checker.pending(call);
    checker.healed({ nowUs: 10_000 });
    checker.pending({ id: 2, what: "a get", nowUs: 10_300 });
    expect(ruleBroken(() => checker.advanced({ nowUs: 10_500 }))).toBeNull();
    checker.finished({ id: 1, nowUs: 10_500 });
    expect(ruleBroken(() => checker.advanced({ nowUs: 10_800 }))).toBeNull();
    expect(ruleBroken(() => checker.advanced({ nowUs: 10_801 }))).toBe("stall");
  });

  test("reports a stall for a call that finishes late or is still pending at the end", () => {
    const checker = new LivenessChecker(500);
    checker.pending(call);
    checker.pending({ ...call, id: 2 });
    checker.healed({ nowUs: 2_000 });
    expect(ruleBroken(() => checker.finished({ id: 1, nowUs: 2_501 }))).toBe("stall");
    checker.finished({ id: 1, nowUs: 2_400 });
    expect(checker.unfinished).toBe(1);
    expect(ruleBroken(() => checker.ended({ nowUs: 2_400 }))).toBe("stall");
    checker.finished({ id: 2, nowUs: 2_400 });
    expect(ruleBroken(() => checker.ended({ nowUs: 2_400 }))).toBeNull();
  });

  test("throws on a duplicate or unknown call id", () => {
    const checker = new LivenessChecker(500);
    checker.pending(call);
    expect(() => checker.pending(call)).toThrow("pending already");
    expect(() => checker.finished({ id: 7, nowUs: 0 })).toThrow("without being pending");
  });
});
