/** Answers from before and after a reverted change differ, so they form no quorum (protocol section 3). */
import { describe, expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { DATED_READ, LOCAL_READ } from "../../../protocol/ordering/request.ts";
import { encodeRetention } from "../../../protocol/ordering/settings.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { LEVEL_11, LEVEL_12 } from "../../support/levels.ts";
import { request } from "./fixtures.ts";
import { adding, id, only, rule, Shared, successor } from "./rules/fixture.ts";
import { get, put } from "./store/fixture.ts";

function answers(cluster: Shared, reader: string, commands: StoreCommand[], ackedBelow = DATED_READ): string[] {
  const fields = { client: id(reader), sequence: 9, ackedBelow, commands: commands.map(encodeStoreCommand) };
  const answer = cluster.executor.query(request({ kind: "unordered", ...fields }));
  return decodeResults(answer?.result as Uint8Array).map(latin1);
}

const nameOf = (label: string): StoreCommand => ({ type: "name", client: bytesOf(id(label)) });

interface Case {
  readonly reader?: string;
  readonly read: StoreCommand;
  /** Makes the change, or reverts it. */
  readonly change: (cluster: Shared, on: boolean) => unknown;
}

const leases = new WeakMap<Shared, Uint8Array>();

const CASES: Readonly<Record<string, Case>> = {
  "a name": { read: nameOf("app"), change: (cluster, on) => cluster.name(id("app"), on ? "bob/b" : "bob/a") },
  "a name that a party gives": {
    read: nameOf("bob/app"),
    change: (cluster, on) => cluster.run("bob", { ...adding("bob", "bob/app"), name: on ? "bob/b" : "bob/a" }),
  },
  "a rule": { read: { type: "rules" }, change: (cluster, on) => cluster.apply(rule("log/", on ? "append" : null)) },
  "a party's usage": {
    read: { type: "rules" },
    change: (cluster, on) => {
      const lease = leases.get(cluster);
      if (on) leases.set(cluster, cluster.lease("bob"));
      else if (lease) cluster.run("bob", { type: "revokeLease", id: lease });
    },
  },
  "a successor": {
    read: { type: "succession" },
    change: (cluster, on) => cluster.apply(successor("erin", on ? "bob" : null)),
  },
  "an inheritance": {
    read: { type: "inheritance" },
    change: (cluster, on) => {
      cluster.grant("app");
      if (cluster.value("k") === null) cluster.run("app", put("k", "v"));
      cluster.name(id("app"), "erin/app");
      cluster.apply(successor("erin", on ? "bob" : null));
    },
  },
  "the retention": {
    read: { type: "history" },
    change: (cluster, on) =>
      cluster.submit(cluster.signed("history", encodeRetention({ ...cluster.kept.most, seconds: on ? 900 : 600 }))),
  },
  "a right": { reader: "app", read: get("b"), change: (cluster, on) => cluster.grant("app", only(on ? "b" : "a")) },
  "a right that a party gives": {
    reader: "bob/app",
    read: get("b"),
    change: (cluster, on) => cluster.run("bob", adding("bob", "bob/app", only(on ? "b" : "a"))),
  },
};

describe.each(Object.entries(CASES))("a change of %s", (_, { reader = "alice", read, change }) => {
  test("that is reverted leaves the same result with another date, which a restart keeps", () => {
    const cluster = new Shared({ level: LEVEL_12 });
    const [before, during, after] = [false, true, false].map((on) => {
      change(cluster, on);
      return answers(cluster, reader, [read]);
    }) as [string[], string[], string[]];
    expect(during[0]).not.toBe(before[0]);
    expect(after[0]).toBe(before[0]);
    expect(after[1]).not.toBe(before[1]);
    cluster.restart();
    expect(answers(cluster, reader, [read])).toEqual(after);
  });
});

test("a request has one date, which reflects its most changeable answer", () => {
  const cluster = new Shared({ level: LEVEL_12 });
  const [date] = answers(cluster, "alice", [{ type: "rules" }]).slice(1);
  expect(answers(cluster, "alice", [{ type: "rules" }, nameOf("bob"), get("a")]).slice(3)).toEqual([date]);
});

test("writes do not change the date of what only statements change, so a busy cluster need not order these reads", () => {
  const cluster = new Shared({ level: LEVEL_12 });
  cluster.grant("app", only("a"));
  const dated = () => answers(cluster, "app", [nameOf("bob"), get("b"), { type: "succession" }]);
  const before = dated();
  cluster.run("bob", put("b", "v"));
  expect(dated()).toEqual(before);
});

test.each([
  ["a read of a key", LEVEL_12, get("a"), DATED_READ],
  ["a request that does not ask for one", LEVEL_12, nameOf("bob"), 0],
  ["a local read", LEVEL_12, nameOf("bob"), LOCAL_READ],
  ["any read below level 12, where older members must agree", LEVEL_11, nameOf("bob"), DATED_READ],
])("there is no date for %s", (_, level, read, ackedBelow) => {
  expect(answers(new Shared({ level }), "alice", [read], ackedBelow)).toHaveLength(1);
});
