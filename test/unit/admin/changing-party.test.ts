/**
 * Governance reads while a party keeps changing its clients and keys, and its replica does not answer (protocol section
 * 11).
 */
import { expect, test } from "vitest";
import { keysIn } from "../../../admin/review/access-state.ts";
import { EMPTY, hex, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { adding, id, only, quota, rule, Shared } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";
import { readsOf } from "./party-reads.ts";

const BOB = 1;
const NOT_FOUND = { problem: null, status: 404, body: EMPTY } as const;

function obstructed(change: (cluster: Shared, count: number) => unknown) {
  const cluster = Shared.with(rule("names/", "owned shared"));
  cluster.grant("bob", only("bob/"));
  cluster.tries("bob", adding("bob", "bob/steady", only("bob/a")), adding("bob", "bob/app", only("bob/")));
  let count = 0;
  return readsOf(cluster, (replica, _, answer) => {
    if (replica === BOB) return new Promise(() => undefined);
    change(cluster, count++);
    return answer();
  }).reads;
}

test("listing client names succeeds while a party keeps renaming a client, and shows that client as 'PARTY/?'", async () => {
  const reads = obstructed((cluster, count) =>
    cluster.run("bob", { ...adding("bob", "bob/app", only("bob/")), name: `bob/n${count}` }),
  );
  const names = await reads.names();
  expect(["alice", "bob", "bob/steady", "bob/app"].map((label) => names.get(hex(id(label))))).toEqual([
    "alice",
    "bob",
    "bob/steady",
    "bob/?",
  ]);
});

test("listing clients shows a client whose rights keep changing with all rights of the client that added it", async () => {
  const reads = obstructed((cluster, count) => cluster.run("bob", adding("bob", "bob/app", only(`bob/${count}`))));
  const { clients, changing } = await reads.clients();
  const writes = (label: string) =>
    clients.find((client) => client.id === hex(id(label)))?.effective?.write.map(latin1);
  expect([changing, writes("bob/app"), writes("bob/steady")]).toEqual([["bob"], ["bob/", "names/"], ["bob/a"]]);
});

test("the state read for a proposal's review flags a key range that keeps changing, and counts the others exactly", async () => {
  const reads = obstructed((cluster, count) => cluster.run("bob", put(`names/${count}`, "")));
  const ranges = [
    { from: utf8("names/"), to: utf8("names0") },
    { from: utf8(".quorate/"), to: utf8(".quorate0") },
  ];
  const [names, reserved] = (await reads.present({ ranges, clients: [] })).ranges;
  expect(names?.changingKeys).toBeGreaterThan(0);
  expect(reserved && [reserved.changingKeys, keysIn(reserved)]).toEqual([undefined, 1]);
});

test("rules and quotas on which no two answers agree are read again, instead of counting as absent", async () => {
  const changing = () =>
    obstructed(
      (cluster, count) => count < 30 && cluster.apply({ ...rule(`${count}/`, "joint"), ...quota("bob", count) }),
    );
  expect((await changing().present({ ranges: [], clients: [] })).rules).toHaveLength(31);
  expect((await changing().usage({ clients: [] })).quotas).toEqual([{ party: "bob", bytes: 29 }]);
});

test("listing clients succeeds if one of four replicas claims not to know the reads", async () => {
  const { reads } = readsOf(new Shared(), (replica, _, answer) => (replica === BOB ? NOT_FOUND : answer()));
  const { clients } = await reads.clients();
  expect([clients.length, clients.every(({ effective }) => effective)]).toEqual([6, true]);
});
