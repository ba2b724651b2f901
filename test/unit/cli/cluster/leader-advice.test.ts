/** Which leader `kv status` advises. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type Distance, estimateMs, leaderAdvice, type Sizes } from "../../../../cli/cluster/leader-advice.ts";
import { statusJson, statusTable } from "../../../../cli/cluster/status-text.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";

const FOUR: Sizes = { mode: "bft", n: 4, f: 1, quorum: 3 };
const THREE: Sizes = { mode: "cft", n: 3, f: 1, quorum: 2 };
const IDS = [0, 1, 2, 3];
/** Replica 0 is far from the others. */
const FAR: Distance = (from, to) => (from === 0 || to === 0 ? 100 : 4);

function clusterOf(
  sizes: Sizes,
  reported: Distance,
  changed: (id: number) => Partial<ReportedStatus> | null = () => ({}),
) {
  const ids = IDS.slice(0, sizes.n);
  const replicas = ids.map((replica) => {
    const peers = ids.map((to) => ({ replica: to, connected: true, leastRoundTripMs: reported(replica, to) }));
    const at = { view: 0, regency: 0, leader: 0, decided: 1, executed: 1, revision: "0", historyDigest: "", level: 6 };
    const more = changed(replica);
    const status = more && { replica, cluster: "", levelNewest: 6, ...at, peers, ...more };
    return { replica, host: "", adminPort: 0, status, problem: null };
  });
  return { ...sizes, rotation: 0, reachable: ids.length, replicas };
}

test("kv status estimates put latency from 5 message delays (crash mode: 3), one fewer for a client at the leader", () => {
  expect(estimateMs(FOUR, IDS, () => 60, 0)).toBe((120 + 150 + 150) / 3);
  expect(estimateMs(THREE, [0, 1, 2], () => 60, 0)).toBe((60 + 90) / 2);
});

test.each([FOUR, THREE])(
  "kv status advises moving leadership from a distant member to a nearby one, in $mode mode",
  (sizes) => {
    expect(leaderAdvice(clusterOf(sizes, FAR))).toMatchObject({ leader: 0, quickest: 1, moveTo: 1 });
    expect(leaderAdvice(clusterOf(sizes, FAR, () => ({ leader: 2 })))).toMatchObject({ leader: 2, moveTo: null });
  },
);

test("kv status shows the estimated put latency per leader and suggests kv leader move, as text and JSON", () => {
  const cluster = clusterOf(FOUR, FAR);
  expect(statusTable(cluster).trimEnd().split("\n").slice(-2)).toEqual([
    "quickest leader: replica 1 (network time per put: about 9.3 ms, 105 ms with the current leader, replica 0)",
    "for faster writes: kv leader move 1",
  ]);
  expect(statusTable({ ...cluster, needsProposals: true })).toContain("kv leader move 1 --propose\n");
  expect(statusTable(cluster, { wide: true })).toContain("with each leader: replica 1 9.3 ms, replica 2 9.3 ms");
  expect(statusTable(clusterOf(FOUR, FAR, () => ({ leader: 1 })))).toMatch(/9\.3 ms\); it is already the leader\n$/);
  expect(JSON.parse(statusJson(cluster)).leaderAdvice).toEqual(leaderAdvice(cluster));
});

test("kv status adds a warning to its advice to move the leader if the candidate could have faked its low latency", () => {
  const places = [0, 150, 90, 160];
  const cluster = clusterOf(FOUR, (from, to) => Math.abs((places[from] as number) - (places[to] as number)));
  expect(leaderAdvice(cluster)).toMatchObject({ leader: 0, moveTo: null });
  expect(statusTable(cluster)).toMatch(
    /replica 0\)\nfor faster writes, if you trust replica (\d) .*: kv leader move \1\n$/,
  );
  expect(statusTable(clusterOf(FOUR, (from, to) => FAR(from, to) / 25))).toMatch(/; a move would gain little\n$/);
});

test("kv status advises no leader move for a small gain, during a leader change, or when leaders rotate", () => {
  expect(leaderAdvice(clusterOf(FOUR, (from, to) => FAR(from, to) / 25))?.moveTo).toBeNull();
  expect(leaderAdvice(clusterOf(FOUR, (from, to) => 100 + FAR(from, to) / 10))?.moveTo).toBeNull();
  expect(leaderAdvice(clusterOf(FOUR, FAR, (id) => ({ leader: id % 2 })))).toMatchObject({
    leader: null,
    moveTo: null,
  });
  expect(leaderAdvice({ ...clusterOf(FOUR, FAR), rotation: 100 })).toBeNull();
});

test("kv status does not consider as leader a member that is down, not voting or without latency measurements", () => {
  for (const report of [null, { votes: false }, { peers: [] }]) {
    const advice = leaderAdvice(clusterOf(FOUR, FAR, (id) => (id === 1 ? report : {})));
    expect(advice?.estimates.map(({ leader }) => leader).sort()).toEqual([0, 2, 3]);
    expect(advice?.estimates[0]?.milliseconds).toBeGreaterThan(100);
  }
  expect(leaderAdvice(clusterOf(FOUR, FAR, (id) => (id < 2 ? null : {})))).toBeNull();
});

test("kv status's advice on the best leader ignores a distant member that claims to be close and to be the leader", () => {
  const reported: Distance = (from, to) => (from === 0 ? 0 : FAR(from, to));
  const honest = leaderAdvice(clusterOf(FOUR, FAR, () => ({ leader: 1 })));
  expect(leaderAdvice(clusterOf(FOUR, reported, (id) => ({ leader: id === 0 ? 0 : 1 })))).toEqual(honest);
});

test("kv status recommends a member that lies about its latency as leader only if it is no slower than the current one", async () => {
  const LIAR = 3;
  const ms = fc.constantFrom(0, 2, 10, 40, 100, 300);
  const times = (length: number) => fc.array(ms, { minLength: length, maxLength: length });
  const check = (links: number[], added: number[]): void => {
    const real: Distance = (from, to) => links[4 * Math.min(from, to) + Math.max(from, to)] as number;
    const reported: Distance = (from, to) =>
      from === LIAR ? 0 : real(from, to) + (to === LIAR ? (added[from] ?? 0) : 0);
    const advice = leaderAdvice(clusterOf(FOUR, reported));
    for (const { leader, milliseconds } of advice?.estimates ?? []) {
      if (leader !== LIAR) expect(milliseconds).toBeLessThan(estimateMs(FOUR, [0, 1, 2], real, leader) + 0.001);
    }
    if (advice?.moveTo !== LIAR) return;
    expect(estimateMs(FOUR, IDS, real, LIAR)).toBeLessThan(estimateMs(FOUR, IDS, real, 0) + 0.001);
  };
  await fc.assert(fc.property(times(16), times(3), check), { numRuns: 3_000, seed: 1 });
});

test("kv status advises no leader move while too few replicas are running for a leader change", () => {
  const sizes: Sizes = { mode: "bft", n: 4, f: 0, quorum: 3 };
  expect(leaderAdvice(clusterOf(sizes, FAR, (id) => (id === 3 ? null : {})))).toBeNull();
});

test("kv status names the party of an accused member, and takes neither a leader nor the lag from it", () => {
  const cluster = clusterOf(FOUR, FAR, (id) => (id === 1 ? { executed: 1_000 } : {}));
  const accused = {
    ...cluster,
    replicas: cluster.replicas.map((each) => ({ ...each, name: `p${each.replica}`, signKey: "ab".repeat(32) })),
    verdicts: [{ verdict: "observed", replica: 1, kinds: ["answer"], witnesses: [], lastMs: 0 }] as const,
  };
  expect(statusTable(cluster)).toContain("quickest leader: replica 1");
  const text = statusTable(accused);
  expect(text).toContain("replica 1 of p1 (abababab) gave a wrong answer to a client\n  seen by this command, last at");
  expect(text).toMatch(/quickest leader: replica [^1]/);
  const { leaderAdvice: advice, replicas } = JSON.parse(statusJson(accused));
  expect(advice.estimates).not.toContainEqual(expect.objectContaining({ leader: 1 }));
  expect(replicas).toMatchObject(IDS.map(() => ({ lag: 0 })));
});
