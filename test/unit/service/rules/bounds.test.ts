// Tier: slow-unit
/** Bounds on what one party can make a replica store (docs/internals/rules.md, "Bounds per party"). */
import { describe, expect, test } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { type Random, seeded } from "../../../simulation/random.ts";
import { SEARCH_MS_MAX, SEED, searched } from "../../../support/soak.ts";
import { request } from "../fixtures.ts";
import { put, set, txn } from "../store/fixture.ts";
import { adding, deletePrefix, id, outcome, quota, resultsIn, Shared } from "./fixture.ts";

const MIB = 2 ** 20;
const QUOTA = 8 * MIB;
const FULL = "HISTORY_FULL";
const LEASE: StoreCommand = { type: "grantLease", id: null, seconds: 3_600 };
const noop = (replyBytes: number): StoreCommand => ({ type: "noop", replyBytes, payload: EMPTY });

let keys = 0;
const newKeys = (count: number, keyBytes: number, value = "") =>
  Array.from({ length: count }, () => put(`dave/${keys++}`.padEnd(keyBytes, "x"), value));

const putAndDelete = (puts: StoreCommand[]) => txn([], [txn([], puts), txn([], [deletePrefix("dave/")])]);

/** Returns how many rounds of putting and deleting 800 kB of keys succeeded. */
function churn(cluster: Shared, most = 20): number {
  for (let round = 0; round < most; round++) {
    if (cluster.tries("dave", txn([], newKeys(200, 4_000)), deletePrefix("dave/"))[0] !== "txn") return round;
  }
  return most;
}

/** The client table's entries on disk. */
function sessionsOf(cluster: Shared, client: string) {
  cluster.write();
  const entries = [...cluster.store].filter(([name]) => /^[cq]/.test(name) && name.slice(1, 33) === id(client));
  return {
    records: entries.filter(([name]) => name.length > 33).length,
    bytes: entries.reduce((sum, [, value]) => sum + value.length, 0),
  };
}

describe("too many deleted keys of one party in the revision history", () => {
  test("block the party's puts until the history is trimmed, but not its deletes or other parties' puts", () => {
    const cluster = Shared.with(quota("*", QUOTA));
    cluster.run("dave", put("kept", "1"));
    expect(churn(cluster)).toBe(2);
    cluster.restart();
    expect(cluster.tries("dave", txn([], newKeys(200, 4_000)), deletePrefix("kept"))).toEqual([FULL, "deletedRange"]);
    expect([cluster.usage("dave")?.used, ...cluster.tries("alice", txn([], newKeys(200, 4_000)))]).toEqual([0, "txn"]);
    cluster.nowMs = cluster.executor.wakeMs as number;
    cluster.wait(2);
    expect(churn(cluster, 1)).toBe(1);
  });

  test("cause HISTORY_FULL even if each transaction both puts and deletes them", () => {
    const cluster = Shared.with(quota("dave", QUOTA));
    const both = () => putAndDelete(newKeys(400, 4_000));
    expect(cluster.tries("dave", both(), both())).toEqual(["txn", FULL]);
  });

  test("are allowed at protocol level 7, and after the upgrade block the party's puts but not its deletes", () => {
    const cluster = Shared.with(quota("*", QUOTA), { level: 7 });
    expect([churn(cluster, 4), ...cluster.tries("dave", put("kept", "1"))]).toEqual([4, "written"]);
    cluster.order({ type: "upgrade", number: 1_000, notAfterMs: cluster.nowMs + 1_000, body: encodeUpgrade(8) });
    expect(cluster.tries("dave", put("new", "1"), deletePrefix("kept"))).toEqual([FULL, "deletedRange"]);
  });
});

test("a party that fills its storage quota once does not cause the revision history to be trimmed early", () => {
  const cluster = Shared.with(quota("*", QUOTA));
  expect(cluster.tries("dave", txn([], newKeys(240, 4_000)))).toEqual(["txn"]);
  expect(cluster.executor.wakeMs).toBeGreaterThanOrEqual(cluster.nowMs + 3_600_000);
});

test("the revision history stays within its byte limit when one large value displaces many small changes", () => {
  const cluster = new Shared({ history: { seconds: 3_600, changes: 1e6, bytes: MIB } });
  for (let round = 0; round < 15; round++) cluster.run("dave", txn([], newKeys(1_000, 12)));
  cluster.run("dave", put("large", "v".repeat(900_000)));
  expect(cluster.executor.history?.kept?.bytes).toBeLessThanOrEqual(MIB);
});

test("a client without write rights may hold only a small share of its party's leases", () => {
  const cluster = Shared.with(quota("*", QUOTA));
  cluster.run("alice", adding("alice", "alice/public", { write: [] }));
  const reply = cluster.one(
    cluster.requestBy("alice/public", ...Array.from({ length: 100 }, () => LEASE)),
    cluster.nowMs,
  );
  expect(resultsIn(reply).map(outcome).lastIndexOf("leaseGranted") + 1).toBe(32);
  expect(cluster.tries("alice", LEASE, put("k", "v"))).toEqual(["leaseGranted", "written"]);
});

test("a flood of sessions from a read-only client is bounded and evicts no other client's reply", () => {
  const cluster = Shared.with(quota("*", QUOTA));
  cluster.run("alice", adding("alice", "alice/public", { write: [] }));
  const earlier = cluster.requestBy("alice", put("k", "v"));
  cluster.submit(earlier);
  for (let session = 1; session <= 6; session++) {
    const fields = {
      client: id("alice/public"),
      session: cluster.nowMs * 1_000 + 1_000 + session,
      commands: [encodeStoreCommand(noop(1_000))],
    };
    const replies = cluster.batch(Array.from({ length: 1_000 }, (_, at) => request({ ...fields, sequence: at + 1 })));
    expect(replies.every(({ status }) => status === "OK")).toBe(true);
  }
  const { records, bytes } = sessionsOf(cluster, "alice/public");
  expect(records).toBeLessThanOrEqual(QUOTA / 2_048);
  expect(bytes).toBeLessThanOrEqual(QUOTA / 8 + records * 100);
  expect(cluster.executor.screening.lookup(earlier)?.result?.length).toBeGreaterThan(0);
});

function randomCommands(random: Random, lease: Uint8Array | null): StoreCommand[] {
  const keyBytes = random.pick([10, 300, 4_000]);
  const many = newKeys(keyBytes > 300 ? 100 : 800, keyBytes);
  return random.pick<StoreCommand[]>([
    [txn([], many)],
    [putAndDelete(many)],
    many.map(({ key }) => ({ ...set("", "", { lease: lease ?? EMPTY }), key })),
    [deletePrefix("dave/")],
    [put(`dave/large${random.below(3)}`, "v".repeat(1_500_000))],
    Array.from({ length: 2_000 }, () => put("dave/hot", "v")),
    Array.from({ length: 500 }, () => LEASE),
    [noop(60_000)],
  ]);
}

test(
  "under random commands, one party stays within its quota in memory and within six times its quota on disk",
  () => {
    for (let seed = SEED; seed < SEED + searched(10, 1); seed++) {
      const random = seeded(seed);
      const cluster = Shared.with(quota("*", QUOTA));
      const clients = ["dave", "dave/1", "dave/2"];
      for (const app of clients.slice(1)) cluster.run("dave", adding("dave", app));
      const seen = new Set<string>();
      for (let step = 0; step < searched(300, 80); step++) {
        cluster.nowMs += random.chance(0.015) ? 200_000 : 500;
        const client = random.pick(clients);
        const granted = cluster.run(client, { ...LEASE, seconds: 5 }).id as string | undefined;
        const commands = randomCommands(random, granted ? Buffer.from(granted, "latin1") : null);
        for (const result of resultsIn(cluster.one(cluster.requestBy(client, ...commands), cluster.nowMs)))
          seen.add(outcome(result));
        if (step % 10 > 0) continue;
        const tables = clients.map((each) => sessionsOf(cluster, each));
        cluster.executor.groupDurable();
        const sessionBytes = tables.reduce((sum, { records, bytes }) => sum + 300 * records + bytes, 0);
        const memory = cluster.executor.heldBytes + 32 * (cluster.executor.history?.kept?.changes ?? 0) + sessionBytes;
        const disk = [...cluster.store].reduce((sum, [name, value]) => sum + name.length + value.length, 0);
        expect(memory / QUOTA, `seed ${seed}, step ${step}`).toBeLessThanOrEqual(1);
        expect(disk / QUOTA, `seed ${seed}, step ${step}`).toBeLessThanOrEqual(6);
      }
      expect([...seen], `seed ${seed}`).toEqual(expect.arrayContaining([FULL, "txn", "deletedRange"]));
    }
  },
  SEARCH_MS_MAX,
);
