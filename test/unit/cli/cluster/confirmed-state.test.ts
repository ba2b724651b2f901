import { expect, test } from "vitest";
import { statusTable } from "../../../../cli/cluster/status-text.ts";
import type { CheckpointStatus } from "../../../../protocol/status.ts";

function linesOf(...confirmations: CheckpointStatus["confirmed"][]): string[] {
  const at = { cluster: "", view: 0, regency: 0, leader: 0, decided: 9, executed: 9, revision: "0", historyDigest: "" };
  const replicas = confirmations.map((confirmed, replica) => {
    const checkpoints = { newest: null, computing: false, period: 128, confirmed };
    return {
      replica,
      host: "",
      adminPort: 0,
      problem: null,
      status: { replica, level: 12, levelNewest: 12, checkpoints, ...at },
    };
  });
  const cluster = { mode: "bft", n: 4, f: 1, quorum: 3, rotation: 0, reachable: 4, replicas } as const;
  return statusTable(cluster, { nowMs: 31_000 }).match(/^state .*/gm) ?? [];
}

test("kv status says when each replica's state was last confirmed, and nothing about an older release", () => {
  const confirmed = { instance: 7, timeMs: 1_000 };
  expect(linesOf(confirmed, confirmed, confirmed, confirmed)).toEqual([
    "state confirmed by a quorum at instance 7, 30.0 s ago",
  ]);
  expect(linesOf(confirmed, null, confirmed, undefined)).toEqual([
    "state confirmed by a quorum at instance 7, 30.0 s ago: replicas 0,2",
    "state not confirmed by a quorum since the start: replica 1",
  ]);
});
