// Tier: slow-unit
/** docs/internals/rules.md, "Parties" and "A party's own clients". */
import { expect, test } from "vitest";
import { bytesOf, EMPTY } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST, SINCE } from "../../../../protocol/base/levels.ts";
import { PARTY_NAMES_MAX } from "../../../../protocol/base/limits.ts";
import { encodeRevocation } from "../../../../protocol/ordering/grants.ts";
import { get, put } from "../store/fixture.ts";
import { adding, id, LONER, only, outcome, resultsIn, revoking, rule, Shared } from "./fixture.ts";

const NO = "NOT_PERMITTED";
const DONE = "clientChanged";
const APP = "alice/app";
const WHOAMI = { type: "whoami" } as const;

function withApp(cluster = new Shared()): Shared {
  expect(cluster.tries("alice", adding("alice", APP, only("a/", "b/")))).toEqual([DONE]);
  cluster.restart();
  return cluster;
}

test("a party can add a client (addClient) only with the new key's consent, valid rights and a name within the party", () => {
  const valid = adding("alice", APP);
  const invalid = [
    adding("bob", APP),
    { ...valid, consent: adding("alice", "another key").consent },
    { ...valid, grant: EMPTY },
    adding("alice", APP, { expiresMs: 1 }),
    ...["alice", "bob/app", "alice/", "alice/a/b", ""].map((name) => ({ ...valid, name })),
  ];
  expect(new Set(new Shared().tries("alice", ...invalid))).toEqual(new Set(["INVALID_ARGUMENT"]));
});

test("a party cannot add a client (addClient) whose key already has or had a name, rights or data", () => {
  const cluster = new Shared({}, { clients: new Set([id("founding")]) });
  cluster.name(id("named"), "nobody");
  cluster.run("bob", adding("bob", "bob/app"));
  cluster.grant("writer");
  cluster.run("writer", put("k", "v"));
  cluster.submit(cluster.signed("revoke", encodeRevocation(id("writer"))));
  const keys = ["founding", "named", "bob/app", LONER, "writer", "alice"];
  const outcomes = cluster.tries("alice", ...keys.map((label) => ({ ...adding("alice", label), name: APP })));
  expect(outcomes).toEqual(keys.map(() => "REFUSED"));
});

test("only a party's main client can add and revoke clients, and only within its own party", () => {
  const cluster = withApp();
  cluster.run("bob", adding("bob", "bob/app"));
  for (const client of [APP, LONER]) {
    expect(cluster.tries(client, adding(client, "alice/more", only("a/")), revoking(client))).toEqual([NO, NO]);
  }
  expect(cluster.tries("alice", revoking("bob"), revoking("bob/app"), revoking(LONER))).toEqual([NO, NO, NO]);
  cluster.name(id(APP), "alice");
  expect(cluster.tries(APP, adding(APP, "alice/more", only("a/")))).toEqual([NO]);
});

test("a client added by a party is limited to the current rights of the client that added it", () => {
  const cluster = withApp();
  const writes = () => cluster.tries(APP, put("a/1", ""), put("a/2", ""), put("b/1", ""), put("c/1", ""));
  expect(writes()).toEqual(["written", "written", "written", NO]);
  cluster.grant("alice", { ...only("a/1", "c/"), expiresMs: cluster.nowMs + 2_000 });
  expect(writes()).toEqual(["written", NO, NO, NO]);
  expect(cluster.tries("alice", adding("alice", "alice/more", only("a/")))).toEqual([NO]);
  cluster.apply(rule("b/", "owned shared"));
  expect(writes()).toEqual(["written", NO, "written", NO]);
  cluster.apply(rule("b/", "owned"));
  expect(writes()).toEqual(["written", NO, NO, NO]);
  cluster.wait(2);
  expect(cluster.executor.screening.permits(id(APP))).toBe(false);
});

test.each([
  ["the client that added it stops being the main client", "alice", "alice/old"],
  ["the client that added it is renamed into another party", "alice", "bob"],
  ["it is renamed into another party", APP, "bob/app"],
  ["its name is deleted", APP, ""],
])("a client added by a party loses its rights when %s", (_, client, name) => {
  const cluster = withApp();
  expect(cluster.executor.screening.permits(id(APP))).toBe(true);
  cluster.name(id(client), name);
  expect(cluster.executor.screening.permits(id(APP))).toBe(false);
});

test("a GRANT from the administrators makes a party's client independent of the client that added it", () => {
  const cluster = withApp();
  expect(cluster.executor.governed.accountOf(id(APP))).toBe(id("alice"));
  cluster.grant(APP, only("c/"));
  expect(cluster.tries("alice", adding("alice", APP), revoking("alice"))).toEqual(["REFUSED", DONE]);
  expect([cluster.executor.governed.accountOf(id(APP)), ...cluster.tries(APP, put("c/1", ""))]).toEqual([
    id(APP),
    "written",
  ]);
});

test("a party's revocation of its client takes effect in the same batch and cannot be undone", () => {
  const cluster = withApp();
  const batch = [cluster.requestBy("alice", revoking(APP)), cluster.requestBy(APP, put("a/1", ""))];
  expect(cluster.batch(batch).flatMap(resultsIn).map(outcome)).toEqual([DONE, `request ${NO}`]);
  expect(cluster.lastBatch.revoked).toEqual([id(APP)]);
  cluster.submit(cluster.signed("revoke", encodeRevocation(id(APP))));
  cluster.restart();
  expect([cluster.grant(APP), cluster.executor.nameOf(id(APP))]).toEqual(["REFUSED", APP]);
  expect(cluster.tries("alice", adding("alice", APP), revoking(APP))).toEqual(["REFUSED", DONE]);
});

test("a party's main client that revokes itself also disables the clients it added", () => {
  const cluster = withApp();
  cluster.lease(APP);
  const reply = cluster.one(cluster.requestBy("alice", revoking("alice"), adding("alice", "alice/late")));
  expect(resultsIn(reply).map(outcome)).toEqual([DONE, NO]);
  expect(cluster.lastBatch.revoked).toEqual([id("alice"), id(APP)]);
  expect([cluster.usage("alice")?.leases, ...cluster.tries(APP, get("a/1"))]).toEqual([0, `request ${NO}`]);
  expect(cluster.grant("alice")).toBe("REFUSED");
});

test("a party cannot add more clients (addClient) than its share of maxClients", () => {
  const cluster = new Shared({ maxClients: 16 });
  const [first, second, third] = [adding("alice", "alice/1"), adding("alice", "alice/2"), adding("alice", "alice/3")];
  const outcomes = cluster.tries("alice", first, second, third, second, revoking("alice/1"), third);
  expect(outcomes).toEqual([DONE, DONE, "REFUSED", DONE, DONE, DONE]);
});

test("a party cannot add a client (addClient) once it has 4,096 named client keys", () => {
  const cluster = new Shared();
  for (let at = 3; at < PARTY_NAMES_MAX; at++) cluster.store.set(`n${`${at}`.padStart(32)}`, bytesOf("alice/old"));
  cluster.restart();
  expect(cluster.tries("alice", adding("alice", "alice/1"), adding("alice", "alice/2"))).toEqual([DONE, "REFUSED"]);
});

test.each([
  { level: SINCE.requestBounds, beyond: "BUSY" },
  { level: LEVEL_NEWEST, beyond: "deferred" },
])(
  "a party's clients share one work limit per batch while other parties are served: $beyond at level $level",
  ({ level, beyond }) => {
    const cluster = withApp(new Shared({ level }));
    const flood = (client: string) => cluster.requestBy(client, ...Array.from({ length: 600 }, () => WHOAMI));
    const replies = cluster.batch([flood("alice"), cluster.requestBy(APP, WHOAMI), cluster.requestBy("bob", WHOAMI)]);
    const outcomes = replies.map((reply) =>
      reply.status === "BUSY" ? "deferred" : resultsIn(reply).map(outcome).at(-1),
    );
    expect(outcomes).toEqual(["BUSY", beyond, "whoami"]);
  },
);

test("whoami shows a client's effective rights, and lists a party's clients only to that party's main client", () => {
  const cluster = withApp();
  cluster.apply({ ...rule("a/n/", "owned"), ...rule("s/", "append shared") });
  cluster.grant("alice", { ...only("a/"), expiresMs: cluster.nowMs + 9_000 });
  const common = { usage: { party: "alice" }, expiresMs: cluster.nowMs + 9_000, hasPolicy: true };
  const main = cluster.run("alice", WHOAMI);
  expect(main).toMatchObject({ ...common, isMain: true, write: ["a/", "s/"], rules: [{}, {}] });
  expect(main.clients).toContainEqual({ id: id(APP), name: APP, parent: id("alice"), hasRights: true });
  const app = {
    name: APP,
    isMain: false,
    parent: id("alice"),
    write: ["a/"],
    rules: [{ prefix: "a/n/" }],
    clients: [],
  };
  expect(cluster.run(APP, WHOAMI)).toMatchObject({ ...common, ...app });
  expect(cluster.tries(APP, { type: "rules" })).toEqual([NO]);
});

test("whoami, rules, addClient and revokeClient are unknown commands at protocol level 6", () => {
  const cluster = new Shared({ level: 6 });
  const commands = [WHOAMI, { type: "rules" }, adding("alice", APP), revoking("alice")] as const;
  const unknown = cluster.run("alice", { type: "unwatch", sequence: 1 });
  expect(commands.map((command) => cluster.run("alice", command))).toEqual(commands.map(() => unknown));
});

test("all clients of a party together may hold only as many leases as a single client", () => {
  const cluster = new Shared();
  const grants = Array.from({ length: 10_000 }, () => ({ type: "grantLease", id: null, seconds: 60 }) as const);
  expect(cluster.tries("alice", adding("alice", "alice/a"))).toEqual(["clientChanged"]);
  for (let request = 0; request < 10; request++)
    cluster.one(cluster.requestBy(request < 5 ? "alice" : "alice/a", ...grants), cluster.nowMs);
  const outcomes = ["alice", "alice/a", "bob"].flatMap((label) => cluster.tries(label, ...grants.slice(0, 1)));
  expect(outcomes).toEqual(["QUOTA_EXCEEDED", "QUOTA_EXCEEDED", "leaseGranted"]);
});
