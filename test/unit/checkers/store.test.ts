/** The checkers for the guarantees of watches and leases (docs/internals/store.md). */
import { describe, expect, test } from "vitest";
import { bytesOf, utf8 } from "../../../protocol/base/bytes.ts";
import {
  encodeStoreCommand,
  encodeStoreResult,
  type StoreCommand,
  type StoreResult,
} from "../../../protocol/store/store-commands.ts";
import type { Watched } from "../../simulation/checkers/events.ts";
import { LeasesChecker } from "../../simulation/checkers/leases.ts";
import type { ExecutedChange, ExecutedCommand } from "../../simulation/checkers/replay.ts";
import { WatchesChecker } from "../../simulation/checkers/watches.ts";
import { ALICE } from "../service/fixtures.ts";
import { ruleBroken } from "./fixture.ts";

function executed(command: StoreCommand, result: StoreResult): ExecutedCommand {
  const bytes = { command: encodeStoreCommand(command), result: encodeStoreResult(result) };
  return { instance: 1, client: ALICE, ...bytes, revision: 0 };
}

const READ = executed({ type: "level" }, { type: "level", level: 2 });

function change(key: string, revision: number, value: string | null, lease = ""): ExecutedChange {
  const version = {
    createRevision: revision,
    modRevision: revision,
    version: 1,
    lease,
    value: () => utf8(value ?? ""),
  };
  return { key, revision, version: value === null ? null : version, by: READ };
}

describe("watch checker", () => {
  const log = [
    change("a", 1, "1"),
    change("b", 2, "2"),
    change("a", 3, null),
    change("c", 3, "3"),
    change("a", 4, "4"),
  ];
  const delivered = log.map(({ key, revision, version }) => {
    const value = version ? Buffer.from(version.value()).toString() : null;
    return { key, revision, value, version: version ? 1 : 0, atUs: 0 };
  });
  const broken = (watched: Partial<Watched>): string | null => {
    const checker = new WatchesChecker();
    for (const one of log) checker.changed(one);
    checker.watched({ client: ALICE, prefix: "", after: 0, upTo: 4, changes: delivered, ...watched });
    return ruleBroken(() => checker.ended());
  };
  const without = (at: number): typeof delivered => delivered.filter((_, index) => index !== at);

  test("accepts the full history, a revision range of it, and the changes under one prefix", () => {
    expect(broken({})).toBeNull();
    expect(broken({ after: 2, changes: delivered.slice(2) })).toBeNull();
    expect(broken({ upTo: 2, changes: delivered.slice(0, 2) })).toBeNull();
    expect(broken({ prefix: "a", changes: delivered.filter(({ key }) => key === "a") })).toBeNull();
  });

  test("detects a change that is missing, duplicated, invented, altered or out of order", () => {
    for (const [at, one] of delivered.entries()) {
      expect(broken({ changes: without(at) }), `without ${at}`).toBe("watches");
      expect(broken({ changes: delivered.toSpliced(at, 0, one) }), `twice ${at}`).toBe("watches");
      expect(broken({ changes: delivered.with(at, { ...one, value: "x" }) }), `altered ${at}`).toBe("watches");
      expect(broken({ changes: delivered.toSpliced(at, 0, { ...one, key: "x" }) }), `invented ${at}`).toBe("watches");
    }
    const [a, b, c, d, e] = delivered as [(typeof delivered)[0], ...typeof delivered];
    expect(broken({ changes: [a, b, d, c, e] as typeof delivered })).toBe("watches");
  });
});

describe("lease checker", () => {
  const LEASE = "lease  1";
  const id = bytesOf(LEASE);
  const granted = executed({ type: "grantLease", id, seconds: 5 }, { type: "leaseGranted", id, seconds: 5 });
  const kept = (seconds: number): ExecutedCommand =>
    executed({ type: "keepLeases", ids: [id] }, { type: "leasesKept", seconds: [seconds] });
  const gone: ExecutedChange = { ...change("k", 2, null), by: null };

  /** Grants a 5 s lease with one key at second 0, then runs the given batches: a time and its events each. */
  function broken(...batches: (readonly [seconds: number, ...(ExecutedCommand | ExecutedChange)[]])[]): string | null {
    const checker = new LeasesChecker();
    return ruleBroken(() => {
      checker.changed(change("k", 1, "1", LEASE));
      checker.batchEnded({ instance: 1, timestampMs: 0, commands: [granted] });
      for (const [index, [seconds, ...events]] of batches.entries()) {
        const commands = events.filter((event): event is ExecutedCommand => "command" in event);
        for (const event of events) if ("key" in event) checker.changed(event);
        checker.batchEnded({ instance: index + 2, timestampMs: seconds * 1_000, commands });
      }
    });
  }

  test("requires keys to expire exactly at the TTL, counting at most one second of elapsed time per batch", () => {
    expect(broken([1], [2], [3], [4], [5, gone])).toBeNull();
    expect(broken([1], [2], [3], [4], [5]), "too late").toBe("leases");
    expect(broken([1], [2], [3], [4, gone]), "too early").toBe("leases");
    expect(broken([3_600], [3_601], [3_602], [3_603]), "a standstill of an hour costs a second").toBeNull();
    expect(broken([3_600, gone]), "a standstill of an hour costs the lease").toBe("leases");
  });

  test("accepts a renewal in the batch in which the lease would expire, but not later", () => {
    expect(broken([1], [2], [3], [4], [5, kept(5)], [6])).toBeNull();
    expect(broken([1], [2], [3], [4], [5, kept(0), gone])).toBe("leases");
    expect(broken([1], [2], [3], [4], [5, gone], [6, kept(5)])).toBe("leases");
    expect(broken([1], [2], [3], [4], [5, gone], [6, kept(0)])).toBeNull();
  });

  test("detects the expiry of a key that has no lease", () => {
    expect(broken([1, { ...gone, key: "another" }])).toBe("leases");
  });
});
