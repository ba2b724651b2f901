// Tier: slow-unit
/** A review shows the difference that the signed steps make, and warns of a rule whose keys can still change. */
import { describe, expect, test } from "vitest";
import { type Present, readPresent } from "../../../../client/governance/present.ts";
import { reviewLines } from "../../../../client/governance/review.ts";
import type { ProposedChange } from "../../../../client/governance/steps.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { bytesOf, hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { encodeNamedGrant } from "../../../../protocol/governance/party-access.ts";
import type { Step } from "../../../../protocol/governance/proposal.ts";
import { encodeStep } from "../../../../protocol/governance/statements.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { CLUSTER } from "../../service/fixtures.ts";
import {
  adding,
  type Granted,
  grantOf,
  id,
  jointWrite,
  keyOf,
  LONER,
  offer,
  only,
  outcome,
  PARTIES,
  quota,
  rule,
  Shared,
  successor,
  type Writes,
} from "../../service/rules/fixture.ts";
import { put, remove, set, txn } from "../../service/store/fixture.ts";
import { joiningParty, reviewed, steps } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

function registry(level = LEVEL_NEWEST): Shared {
  const cluster = Shared.with(rule("names/", "owned shared"), { level });
  for (const party of PARTIES) cluster.grant(party, { read: [""], write: [`${party}/`] });
  cluster.run("dave", adding("dave", "dave/app", only("names/")));
  cluster.tries("dave/app", put("names/elm", ""), put("names/oak", ""));
  return cluster;
}

async function proposed(cluster: Shared, ...changes: (ProposedChange | Step)[]) {
  const sources = readsOf(cluster);
  const { reads, chain, view } = sources;
  const context = { view, level: cluster.executor.level, names: await reads.names() };
  const stepsWith = (present?: Present) =>
    changes.flatMap((change) => ("body" in change ? [change] : steps(change, { ...context, present })));
  const present = await readPresent(sources, { ...context, steps: stepsWith() }, {});
  const signed = stepsWith(present);
  const review = reviewed(signed, { ...context, chain, present });
  const plain = (findings: readonly { text: string }[]) => findings.map(({ text }) => text.replace(/ \(\w{8}\)/g, ""));
  return { signed, review, effects: plain(review.effects ?? []), warnings: plain(review.warnings).join("\n") };
}

const granting = (label: string, rights: Granted, name?: string): Step => {
  const grant = encodeGrant(grantOf(label, rights));
  return { type: "grant", body: name ? encodeNamedGrant(grant, name) : grant };
};
const writing = (writes: Writes): Step => ({ type: "apply", body: jointWrite(writes) });
const naming = (label: string, name: string): Step => encodeStep("name", { key: bytesOf(id(label)), name });
const ERIN = { file: joiningParty("erin", 4, CLUSTER).file };
const MOTD = writing({ motd: "hello" });

describe("a proposal that kv would not write shows", () => {
  const own = { read: [""], write: ["dave/"] };
  const partly = (text: string) => `if only some steps run: ${text}`;

  test.each<[string, Step[], string]>([
    ["an offer", [writing({ motd: "", [offer("names/elm")]: "bob" })], 'bob may take "names/elm" from dave'],
    [
      "a grant that is taken back",
      [granting("dave", {}), MOTD, granting("dave", own)],
      partly("dave may write every key, without expiry"),
    ],
    [
      "a revocation that is taken back",
      [{ type: "revoke", body: bytesOf(id("dave/app")) }, granting("dave/app", only("names/"))],
      partly('dave/app may no longer read "names/"; write "names/"; act for dave'),
    ],
    [
      "a rule that is restored",
      [writing(rule("names/", null)), writing(rule("names/", "owned shared"))],
      partly(
        'under "names/", any client with write rights may change any key (before: only a key\'s owner may change it)',
      ),
    ],
    [
      "a name within a grant",
      [granting("dave/app", only("names/"), "bob/shop")],
      "the keys last written by dave/app, 2 in all, and their quota usage move to bob",
    ],
    [
      "old rights under a new name, if the grant that narrows them is withheld",
      [granting(LONER, only("x/")), naming(LONER, "bob/app")],
      partly("bob/app may read every key; write every key; act for bob, without expiry"),
    ],
    [
      "a successor of a party that has not left",
      [writing(successor("alice", "dave"))],
      "whenever alice is not a party, its keys and leases belong to dave",
    ],
    ["a name for a key without rights", [naming("spare", "alice")], expect.stringMatching(/will belong to alice/)],
    [
      "who may take a deleted key",
      [writing({ "names/elm": null })],
      'after their deletion, any party may create "names/elm"',
    ],
    ["a quota among other writes", [writing({ motd: "", ...quota("alice", 0) })], "the quota of alice will be 0 B"],
    [
      "a compaction behind another step",
      [MOTD, encodeStep("apply", { type: "compact", revision: 3 })],
      "delete the history before revision 3",
    ],
    [
      "a shorter retention behind another step",
      [MOTD, encodeStep("history", { seconds: 60, changes: 100_000, bytes: 2 ** 26 })],
      expect.stringMatching(/^keep at most 60 seconds of history/),
    ],
    [
      "the last of many prefixes",
      [granting("spare", only(..."abcdefghijk", "names/"))],
      expect.stringMatching(/write "a", .*"k", "names\/"/),
    ],
  ])("%s", async (_, list, effect) => {
    expect((await proposed(registry(), ...list)).effects).toContainEqual(effect);
  });

  test("first, and with a warning, what only a part of it gives", async () => {
    const { effects, warnings } = await proposed(
      registry(),
      granting("spare", only("x/")),
      granting("dave", {}),
      granting("dave", own),
    );
    expect([effects[0], warnings]).toEqual([
      expect.stringMatching(/^if only/),
      expect.stringMatching(/which steps run/),
    ]);
  });

  test("a quota that is lowered below the usage and raised again", async () => {
    const { warnings } = await proposed(registry(), writing(quota("dave", 1)), writing(quota("dave", 2 ** 30)));
    expect(warnings).toMatch(
      /^between its steps, or if only some run: dave will use .* of its quota of 1 B, so it can add no data/m,
    );
  });

  test("the history that only its first and third step would cut", async () => {
    const cluster = Shared.with({ ...quota("*", 2 ** 30), ...quota("dave", 2 ** 30) });
    for (let at = 0; at < 20; at++) cluster.run("dave", put("dave/large", "v".repeat(1_000_000)));
    const quotas = [quota("dave", null), quota("dave", 2 ** 31), quota("*", 2 ** 23), quota("dave", 2 ** 32)];
    expect((await proposed(cluster, ...quotas.map(writing))).warnings).toMatch(
      /only some run: the history .* will lose up to/,
    );
  });

  test("a compaction that the name of a key seems to mention", async () => {
    const list = [
      writing({ "a; delete the history before revision 3; b": "" }),
      encodeStep("apply", { type: "compact", revision: 3 }),
    ];
    expect((await proposed(registry(), ...list)).effects).toContain("delete the history before revision 3");
  });

  test("a quota that it sets after it has raised the level from 6", async () => {
    const cluster = new Shared({ level: 6 });
    cluster.run("dave", put("dave/a", "v"));
    const { warnings } = await proposed(cluster, encodeStep("upgrade", 7), writing(quota("*", 1)));
    expect(warnings).toMatch(/^dave will use .* of its quota of 1 B/m);
  });

  test("that a leaving party has no quota, if its revocation is withheld", async () => {
    const cluster = registry();
    cluster.apply(quota("dave", 102_400));
    expect((await proposed(cluster, { type: "removeParty", name: "dave" })).effects).toContain(
      partly("dave may write without a quota (before: 100.0 KiB)"),
    );
  });

  test("an old offer that a rule makes valid between two steps", async () => {
    const cluster = Shared.with({ ...rule("fees/", "joint shared"), "fees/a": "1", [offer("fees/a")]: "dave" });
    const { effects } = await proposed(
      cluster,
      writing(rule("fees/", "owned shared")),
      writing(rule("fees/", "joint shared")),
    );
    expect(effects).toContainEqual(expect.stringMatching(/^1 offer of keys under "fees\/" may begin to count/));
  });

  test("an old offer that a new name makes valid", async () => {
    const cluster = new Shared();
    cluster.tries("alice", put("names/elm", ""));
    cluster.tries(LONER, put(offer("names/elm"), "dave"));
    cluster.apply(rule("names/", "owned shared"));
    expect((await proposed(cluster, naming(LONER, "alice/old"))).effects).toContainEqual(
      expect.stringMatching(/^1 offer of keys under "names\/" may begin to count/),
    );
  });

  test("a successor that was stored before the level that gives it a meaning", async () => {
    const cluster = registry(7);
    cluster.apply(successor("alice", "dave"));
    expect((await proposed(cluster, encodeStep("upgrade", 8))).effects).toContainEqual(
      expect.stringMatching(/^1 key under ".quorate\/successor\/" will name successors/),
    );
  });

  test("its offers and rules even without a connection", () => {
    const { effects = [] } = reviewed([writing({ [offer("a")]: "bob", ...rule("b/", null) })]);
    expect(effects.slice(1).map(({ text }) => text)).toEqual([
      'the rule for "b/" will be deleted',
      expect.stringMatching(/^if no rule/),
      'bob may take "a" from any owner',
    ]);
  });

  test.each<[string, Step, number]>([
    ["a step that cannot be read", { type: "grant", body: bytesOf("?") }, LEVEL_NEWEST],
    ["an unknown reserved key", writing({ ".quorate/later/x": "" }), LEVEL_NEWEST],
    ["a level that this release does not know", MOTD, LEVEL_NEWEST + 1],
  ])("a warning and an effect for %s", (_, step, level) => {
    const { warnings, effects } = reviewed([step], { level });
    expect([warnings[0]?.code, effects?.[0]?.code]).toEqual(["UNKNOWN_STEP", "UNKNOWN_STEP"]);
  });
});

test.each<[string, ProposedChange]>([
  ["a new party", { type: "addParty", party: ERIN }],
  ["a removal", { type: "removeParty", name: "dave", successor: "alice" }],
  ["a replacement", { type: "replaceParty", name: "dave", party: ERIN, successor: "erin" }],
  ["a new client", { type: "grant", keys: publicKeysBytes(keyOf("spare")), name: "bob/app", ...only("bob/") }],
])("the proposal that kv writes for %s has no effect that only a part of it causes", async (_, change) => {
  const { effects } = await proposed(registry(), change);
  expect(effects.filter((text) => text.startsWith("if only"))).toEqual([]);
});

describe("the effects listed in a proposal's review", () => {
  test("include, for a party's removal, the clients that it added and the keys that it owns", async () => {
    expect((await proposed(registry(), { type: "removeParty", name: "dave" })).effects).toEqual([
      "seats of dave: none (before: 0 replicas and 1 administrator key)",
      '2 keys under "names/" will no longer belong to dave, and have no owner',
      "set the administrators' keys: 3 of 3 must sign: view 0 -> 1",
      'dave may no longer read every key; write "dave/", "names/"; act for dave; add and revoke the clients of dave',
      'dave/app may no longer read "names/"; write "names/"; act for dave',
    ]);
  });

  test("name, for a party's removal with a successor, the new owner of its keys", async () => {
    const { effects } = await proposed(registry(), { type: "removeParty", name: "dave", successor: "alice" });
    expect(effects).toContain('2 keys under "names/" will pass from dave to alice');
  });

  test.each([
    [8, /alice will use .* including .* that it inherits, so it can add no data/],
    [9, /alice inherits .*, but has only .* of its quota left/],
  ])("come with a warning at level %i if a successor's quota is too small", async (level, expected) => {
    const cluster = registry(level);
    cluster.apply(quota("alice", 1_000));
    expect((await proposed(cluster, { type: "removeParty", name: "dave", successor: "alice" })).warnings).toMatch(
      expected,
    );
  });

  test("include, when a client is given a party's name, the rights that come with the name", async () => {
    const cluster = registry();
    cluster.grant(LONER, only("x/"));
    const { effects } = await proposed(cluster, { type: "name", names: [{ key: hex(id(LONER)), name: "bob" }] });
    expect(effects).toEqual([
      'bob may read "names/"; write "names/"; act for bob; add and revoke the clients of bob, without expiry',
    ]);
  });

  test("include, for a range deletion, the prefix rule that it deletes", async () => {
    const { effects } = await proposed(registry(), { type: "write", do: [op.deleteRange({ prefix: "." })] });
    expect(effects).toEqual([
      'under "names/", any client with write rights may change any key (before: only a key\'s owner may change it)',
      expect.stringMatching(/^if no rule, quota or successor is left, clients with all rights may revoke the leases/),
      'the successors among all keys under "." will be deleted',
      "without a default quota, clients may delete the history, and those without a party may add data",
      'the quotas among all keys under "." will be deleted',
      '2 keys under "names/" will no longer belong to dave',
      'it deletes all keys under "."',
      'alice, bob, carol, dave, dave/app may no longer write "names/"',
    ]);
  });

  test("name the owner of an owned key that the proposal overwrites", async () => {
    const { effects } = await proposed(registry(), { type: "write", do: [op.put("names/elm", "x")] });
    expect(effects).toEqual(['dave will no longer own "names/elm"', 'it writes "names/elm"']);
  });

  test("include, for a new grant to a client, that its rights no longer expire", async () => {
    const cluster = registry();
    cluster.grant(LONER, { ...only("x/"), expiresMs: cluster.nowMs + 60_000 });
    const { effects } = await proposed(cluster, { type: "grant", keys: publicKeysBytes(keyOf(LONER)), ...only("x/") });
    expect(effects).toEqual([expect.stringMatching(/will have rights without expiry \(before: 20\d\d-/)]);
  });

  test("come before the steps, together with the public keys to confirm, even without a cluster connection", () => {
    const { file, identities } = joiningParty("erin");
    const lines = reviewLines(reviewed(steps({ type: "replaceParty", name: "dave", party: { file } })));
    const head = lines.slice(
      0,
      lines.findIndex((line) => line.startsWith("made ")),
    );
    expect(head).toEqual(
      expect.arrayContaining([
        "effect: seats of erin: 1 replica and 1 administrator key (before: none)",
        `key to confirm, replica 4 of erin: ${hex(identities.replica.signKey)}`,
        `key to confirm, administrator of erin: ${hex(identities.admin.signKey)}`,
      ]),
    );
  });
});

test("the administrators' client list and a client's own whoami command report the same rights", async () => {
  const cluster = registry();
  const { clients } = await readsOf(cluster).reads.clients();
  for (const label of ["alice", "dave/app", LONER]) {
    const { read, write, isMain } = clients.find((client) => client.id === hex(id(label)))?.effective ?? {};
    expect(cluster.run(label, { type: "whoami" })).toMatchObject({
      read: read?.map(latin1),
      write: write?.map(latin1),
      isMain,
    });
  }
});

describe("a proposal that adds an `owned` rule to a prefix", () => {
  const OWNED = { type: "rule", prefix: "new/", kind: "owned" } as const;
  const withKeys = (count: number, level = 8): Shared => {
    const cluster = new Shared({ level });
    for (let at = 0; at < count; at += 1_000)
      cluster.run(
        "alice",
        txn(
          [],
          Array.from({ length: Math.min(1_000, count - at) }, (_, more) => put(`new/${at + more}`, "")),
        ),
      );
    return cluster;
  };

  test.each([
    ["no change", "executed", []],
    ["a put", "CONFLICT", [put("new/0", "d")]],
    ["a deletion", "CONFLICT", [remove("new/0")]],
  ])("after %s under the prefix since its review has the result '%s'", async (_, expected, commands) => {
    const cluster = withKeys(3);
    const { signed, warnings } = await proposed(cluster, OWNED);
    cluster.tries("dave", ...commands);
    expect([warnings, outcome(cluster.submit(cluster.signed("apply", signed[0]?.body as Uint8Array)))]).toEqual([
      "",
      expected,
    ]);
  });

  test("is executed with 10,000 existing keys, the most that it can guard against concurrent changes", async () => {
    const cluster = withKeys(10_000);
    const { signed, warnings } = await proposed(cluster, OWNED);
    expect([warnings, outcome(cluster.submit(cluster.signed("apply", signed[0]?.body as Uint8Array)))]).toEqual([
      "",
      "executed",
    ]);
  });

  test("gets a warning if a key under the prefix can expire", async () => {
    const cluster = new Shared();
    cluster.run("dave", set("new/a", "", { lease: cluster.lease("dave") }));
    expect((await proposed(cluster, OWNED)).warnings).toMatch(
      /end of a lease there voids.*joint first.*\n.*rewritten.*cut the history/,
    );
  });

  const vacuous = [compare({ prefix: "new/" }).modRevision("<", 10n ** 12n)];
  test.each<[string, number, number, ProposedChange, RegExp]>([
    ["there are more than 10,000", 10_001, 8, OWNED, /more than 10000 keys.*joint first/],
    [
      "it uses --no-compare",
      3,
      8,
      { ...OWNED, compare: false },
      /no comparison guards the keys under "new\/".*joint first/,
    ],
    ["the cluster is at protocol level 7", 3, 7, OWNED, /does not notice .* deleted.*joint first/],
    [
      "its comparison is always true",
      3,
      8,
      { type: "write", if: vacuous, do: [op.put(".quorate/rule/new/", "owned")] },
      /no comparison guards the keys/,
    ],
    ["the rule is `joint` instead", 3, 8, { ...OWNED, kind: "joint" }, /check them afterwards/],
  ])(
    "gets a review warning that existing keys may change unnoticed if %s",
    async (_, count, level, change, expected) => {
      expect((await proposed(withKeys(count, level), change)).warnings).toMatch(expected);
    },
  );
});
