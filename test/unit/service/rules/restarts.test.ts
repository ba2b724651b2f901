// Tier: slow-unit
/**
 * All that a replica derives in memory for rules, quotas, successors and the history is the same after a restart, at
 * levels 8 to 10.
 */
import { expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../../protocol/base/bytes.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { JOINT_WRITER } from "../../../../protocol/store/stamp.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { usagePage } from "../../../../server/governance/reads.ts";
import type { Executor } from "../../../../server/service/executor.ts";
import type { OrderedReply } from "../../../../server/service/screening.ts";
import { type Random, seeded } from "../../../simulation/random.ts";
import { SEARCH_MS_MAX, SEED, searched, variants } from "../../../support/soak.ts";
import { dump, GENESIS } from "../fixtures.ts";
import { put, remove, set, txn } from "../store/fixture.ts";
import {
  administratorOf,
  deletePrefix,
  id,
  jointWrite,
  LONER,
  outcome,
  PARTIES,
  quota,
  resultsIn,
  rule,
  Shared,
  successor,
} from "./fixture.ts";
import { Follower } from "./follower.ts";

const MIB = 2 ** 20;
const BATCHES = 360;
const UPGRADES = new Map([
  [80, 9],
  [220, 10],
]);
const PREFIXES = ["a/", "b/", "c/"];

function randomStatement(cluster: Shared, random: Random): Request {
  const party = random.pick(PARTIES.slice(1));
  if (random.chance(0.25)) {
    const key = random.chance(0.7) ? latin1(administratorOf(party)) : random.pick([id(party), JOINT_WRITER]);
    return cluster.signed("name", encodeNaming({ key: bytesOf(key), name: random.pick([party, party, "erin", ""]) }));
  }
  const writes = random.pick([
    rule(random.pick(PREFIXES), random.pick(["owned", "append", "joint", null, null])),
    rule(random.pick(PREFIXES), random.pick(["owned", "append", "joint", null, null])),
    quota(random.pick(["*", party]), random.pick([200_000, 8 * MIB, 64 * MIB])),
    successor(party, random.pick(["alice", "erin", null])),
  ]);
  return cluster.signed("apply", jointWrite(writes));
}

function randomCommands(random: Random, lease: Uint8Array): StoreCommand[] {
  const key = () => `${random.pick(PREFIXES)}${random.below(6)}`;
  const longKeys = () => Array.from({ length: 60 }, (_, at) => put(`churn/${at}`.padEnd(4_000, "x"), ""));
  return random.pick<() => StoreCommand[]>([
    () => [put(key(), "v".repeat(random.below(100_000))), remove(key())],
    () => [{ type: "grantLease", id: lease, seconds: 5 }, set(key(), "v", { lease }), set(key(), "v", { lease })],
    () => [txn([], [txn([], longKeys()), txn([], [deletePrefix("churn/")])])],
    () => Array.from({ length: 50 }, () => put("hot", "v")),
    () => [{ type: "inheritance" }, { type: "whoami" }],
  ])();
}

function derivedBy(executor: Executor) {
  const { rules } = executor.governed;
  const { wakeMs, history } = executor;
  return {
    rules,
    wakeMs,
    kept: history?.kept,
    oldest: history?.compacted,
    usage: usagePage(executor, { clients: [] }),
  };
}

function run(seed: number, seen: Set<string>): void {
  const random = seeded(seed);
  const history = { seconds: 3_600, changes: 1e6, bytes: random.pick([4 * MIB, 2 ** 30]) };
  const cluster = new Shared({
    level: 8,
    history,
    policy: { values: new Map([[".quorate/quota/*", `${8 * MIB}`]]), revision: 1 },
  });
  const follower = new Follower(cluster);
  const digests = (replies: OrderedReply[]) => replies.map(({ resultDigest }) => resultDigest);
  for (let instance = 1; instance <= BATCHES; instance++) {
    cluster.nowMs += random.chance(0.06) ? 120_000 : 1_000;
    const upgrade = UPGRADES.get(instance);
    const next = (at: number): Request =>
      random.chance(0.25)
        ? randomStatement(cluster, random)
        : cluster.requestBy(
            random.pick([...PARTIES, LONER]),
            ...randomCommands(random, bytesOf(`${4 * instance + at}`.padStart(8, "l"))),
          );
    const requests = upgrade
      ? [cluster.signed("upgrade", encodeUpgrade(upgrade))]
      : Array.from({ length: random.below(4) }, (_, at) => next(at));
    const batch = { instance, timestampMs: cluster.nowMs, requests, ...(upgrade && { upgrade }) };
    const { level, revision } = cluster.executor;
    const { replies } = cluster.executor.execute(batch, GENESIS);
    const at = `seed ${seed}, instance ${instance}`;
    expect(digests(follower.execute(batch)), at).toEqual(digests(replies));
    for (const result of replies.flatMap(resultsIn)) {
      seen.add(`${outcome(result)} at level ${level}`);
      if ((result.heirs as unknown[] | undefined)?.length) seen.add("an inheritance");
    }
    const { compacted = 0 } = cluster.executor.history ?? {};
    if (compacted > 0) seen.add(`removed changes at level ${level}`);
    const changes = [...(cluster.executor.history?.changes(Math.max(revision, compacted)) ?? [])];
    if (requests.length === 0 && changes.some(({ version }) => version)) seen.add("a key that outlives its lease");
    const roll = random.next();
    if (roll < 0.02) follower.transfer();
    else if (roll < 0.3) follower.restart(roll > 0.1);
    expect(derivedBy(follower.executor), at).toEqual(derivedBy(cluster.executor));
  }
  cluster.write();
  follower.write();
  expect(dump(follower.entries), `seed ${seed}`).toEqual(dump(cluster.store));
  for (const [way, starts] of Object.entries(follower.starts)) if (starts > 0) seen.add(way);
}

// In parts, because checking every use of a cache makes a seed take about 15 s.
test.each(variants([0], [25, 50, 75]))(
  "a replica that restarts often agrees with one that does not, across the upgrades from level 8 to 10 (seeds from +%i)",
  (first) => {
    const seen = new Set<string>();
    for (let seed = first; seed < first + searched(25, 3); seed++) run(SEED + seed, seen);
    const atAll = ["HISTORY_FULL", "QUOTA_EXCEEDED", "NOT_PERMITTED", "removed changes"].flatMap((what) => [
      `${what} at level 8`,
      `${what} at level 9`,
      `${what} at level 10`,
    ]);
    const wanted = [...atAll, "an inheritance", "a key that outlives its lease", "saved index", "entries", "transfer"];
    expect(wanted.filter((what) => !seen.has(what))).toEqual([]);
  },
  SEARCH_MS_MAX,
);
