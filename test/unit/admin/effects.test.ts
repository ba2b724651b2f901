// Tier: slow-unit
/** A review shows the difference that the signed steps make, and warns of a rule whose keys can still change. */

import { describe, expect, test } from "vitest";
import { reviewLines } from "../../../admin/review/review.ts";
import { screenLines } from "../../../admin/review/screen.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { compare, op } from "../../../client/kv/operations.ts";
import { bytesOf, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { encodeNamedGrant, encodePartyRevocation } from "../../../protocol/governance/party-access.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { PRESENT_KEYS_MAX, RECORD_PAGE_MAX } from "../../../protocol/governance/reads.ts";
import { encodeStep } from "../../../protocol/governance/statements.ts";
import { encodeGrant } from "../../../protocol/ordering/grants.ts";
import { memberFrom } from "../protocol/view-fixture.ts";
import { CLUSTER } from "../service/fixtures.ts";
import { idOf } from "../service/record-fixture.ts";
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
  quota,
  rule,
  Shared,
  successor,
  type Writes,
} from "../service/rules/fixture.ts";
import { put, remove, set, txn } from "../service/store/fixture.ts";
import { DAY_MS, joiningParty, NOW_MS, proposalOf, reviewed, steps } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";
import { proposed, proposedAt, registry, withAllNamed } from "./registry.ts";

const granting = (label: string, rights: Granted, name?: string): Step => {
  const grant = encodeGrant(grantOf(label, rights));
  return { type: "grant", body: name ? encodeNamedGrant(grant, name) : grant };
};
const writing = (writes: Writes): Step => ({ type: "apply", body: jointWrite(writes) });
const naming = (label: string, name: string): Step => encodeStep("name", { key: bytesOf(id(label)), name });
const ERIN = { file: joiningParty("erin", 4, CLUSTER).file };
const MOTD = writing({ motd: "hello" });

const named = (label: string, name: string, rights: Granted): ProposedChange => {
  return { type: "grant", keys: publicKeysBytes(keyOf(label)), name, ...rights };
};

test.each<[string, Step[]]>([
  ["a grant that is taken back", [granting("dave", {}), granting("dave", only("dave/"))]],
  ["a revocation that is taken back", [{ type: "revoke", body: bytesOf(id("dave")) }, granting("dave", {})]],
  ["a rule that is restored", [writing(rule("names/", null)), writing(rule("names/", "owned shared"))]],
  ["a named grant without its NAME", [granting("dave/app", only("names/"), "bob/shop")]],
  ["a grant with two names", [granting("spare", {}, "bob"), naming("spare", "dave/x")]],
  ["two names for one key", [naming(LONER, "bob"), naming(LONER, "")]],
  ["a quota among other writes", [writing({ motd: "", ...quota("alice", 0) })]],
  ["a deleted range with rules", steps({ type: "write", do: [op.deleteRange({ prefix: "." })] })],
  [
    "an empty range that seems to delete a rule",
    [
      encodeStep("apply", {
        type: "txn",
        conditions: [],
        operations: [{ type: "deleteRange", from: bytesOf(".quorate/rule/names/"), to: bytesOf(".") }],
      }),
    ],
  ],
  ["a compaction behind another step", [MOTD, encodeStep("apply", { type: "compact", revision: 3 })]],
  ["a quota after an upgrade", [encodeStep("upgrade", 7), writing(quota("*", 1))]],
  ["a step that cannot be read", [{ type: "grant", body: bytesOf("?") }]],
])("the review of %s has no title, no effect and one risk", (_, list) => {
  expect(reviewed(list)).toMatchObject({
    title: "(non-standard steps)",
    effects: [],
    warnings: [],
    risks: [{ code: "NON_STANDARD" }],
  });
});

describe("a review shows", () => {
  test.each<[string, Step | ProposedChange, string]>([
    ["an offer", writing({ motd: "", [offer("names/elm")]: "bob" }), 'bob may take "names/elm" from dave'],
    [
      "the keys that a grant's name moves",
      named("dave/app", "bob/shop", only("names/")),
      "all data written by dave/app until this runs (now 2 keys) passes to bob, and to its quota",
    ],
    [
      "a client that leaves its parent",
      granting("dave/app", only("names/")),
      "dave/app gains: rights of its own, which revoking dave no longer ends",
    ],
    [
      "a successor of a party that has not left",
      writing(successor("alice", "dave")),
      "whenever alice is not a party, its keys and leases belong to dave",
    ],
    ["a reserved key", writing({ ".quorate/note": "" }), expect.stringContaining("a later release may give")],
    [
      "what an unused key writes later",
      naming("spare", ""),
      expect.stringMatching(/passes to no party, outside every quota/),
    ],
    ["a name for a key without rights", naming("spare", "alice"), expect.stringMatching(/will be named alice/)],
    [
      "who may take a deleted key",
      writing({ "names/elm": null }),
      'after their deletion, any party may create "names/elm"',
    ],
    ["a deleted rule", writing(rule("names/", null)), expect.stringMatching(/^under "names.", any client with write/)],
    ["a deleted default quota", writing(quota("*", null)), expect.stringMatching(/clients may delete the history/)],
    [
      "the last of many prefixes",
      granting("spare", only(..."abcdefghijk", "names/")),
      expect.stringMatching(/write "a", .*"k", "names\/"/),
    ],
    [
      "the history that a compaction deletes",
      { type: "compact", revision: 3n },
      expect.stringMatching(/^every party loses: the history from revision \d to 2 /),
    ],
  ])("%s", async (_, change, effect) => {
    expect((await proposed(registry(), change)).effects).toContainEqual(effect);
  });

  test("that inherited data passes to the successor, and to no quota", async () => {
    const cluster = registry();
    cluster.apply(successor("erin", "bob"));
    expect((await proposed(cluster, naming("dave/app", "erin/app"))).effects.join()).toContain(
      `passes to erin, and until that is a party, to its successor bob, and to no party's quota`,
    );
  });

  test("old rights under a new name, if the grant that narrows them is withheld", async () => {
    expect((await proposed(registry(), named(LONER, "bob/app", only("x/")))).warnings).toMatch(
      /^if only its name changes, bob.app keeps .* gains: read every key; write every key/,
    );
  });

  test("a warning for each limit of the retention that is lowered", async () => {
    const cluster = registry();
    const { most } = cluster.kept;
    for (const name of ["seconds", "changes", "bytes"] as const) {
      const warningsAt = async (more: number) =>
        (await proposed(cluster, encodeStep("history", { ...most, [name]: most[name] + more }))).warnings;
      expect([await warningsAt(-1), await warningsAt(1)]).toEqual([expect.stringMatching(/^every party loses/), ""]);
    }
  });

  test("a refusal of a compaction to a future revision, and offline that it is unchecked", async () => {
    const cluster = registry();
    const compact = (ahead: number) =>
      encodeStep("apply", { type: "compact", revision: Number(cluster.executor.revision) + ahead });
    expect((await proposed(cluster, compact(0))).review.refusals).toEqual([]);
    expect((await proposed(cluster, compact(1))).review.refusals[0]?.text).toContain("is in the future");
    expect(reviewed([compact(1)]).effects).toMatchObject([{ code: "HISTORY_UNKNOWN" }]);
  });

  test("that a write will be refused if its key has changed", async () => {
    const cluster = registry();
    const { signed } = await proposed(cluster, { type: "write", do: [op.put("names/elm", "x")] });
    cluster.run("dave", put("names/elm", "later"));
    expect((await proposed(cluster, ...signed)).warnings).toMatch(/^this will be refused/);
  });

  test("an old offer that a rule makes valid", async () => {
    const cluster = Shared.with({ ...rule("fees/", "joint shared"), "fees/a": "1", [offer("fees/a")]: "dave" });
    const { effects } = await proposed(cluster, writing(rule("fees/", "owned shared")));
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
    const effects = [rule("b/", null), { [offer("a")]: "bob" }].flatMap(
      (each) => reviewed([writing(each)]).effects?.slice(1) ?? [],
    );
    expect(effects.map(({ text }) => text)).toEqual([
      'the rule for "b/" will be deleted',
      expect.stringMatching(/^if no rule/),
      'bob may take "a" from any owner',
    ]);
  });

  test("a risk and an effect for a level that this release does not know", () => {
    const { risks, effects } = reviewed([MOTD], { level: LEVEL_NEWEST + 1 });
    expect([risks[0]?.code, effects?.[0]?.code]).toEqual(["UNKNOWN_STEP", "UNKNOWN_STEP"]);
  });
});

const REPLACE = { type: "replaceParty", name: "dave", party: ERIN, successor: "erin", threshold: 3 } as const;
const PUT = { type: "write", do: [op.put("names/elm", "x")] } as const;

test.each<[string, ProposedChange, string[]]>([
  ["an upgrade", { type: "upgrade" }, []],
  ["a revocation", { type: "revoke", id: hex(id("dave/app")) }, []],
  ["a put", PUT, []],
  ["a put with --no-compare", { ...PUT, compare: false }, ["OVERWRITES"]],
  ["a quota", { type: "quota", party: "*", bytes: 2 ** 30 }, []],
  ["a joint rule", { type: "rule", prefix: "a/", kind: "joint" }, []],
  ["an owned rule", { type: "rule", prefix: "a/", kind: "owned" }, []],
  ["an append rule", { type: "rule", prefix: "a/", kind: "append" }, []],
  ["a grant", named("spare", "bob/app", only("bob/")), []],
  ["a removal", { type: "removeParty", name: "dave", successor: "alice", threshold: 2 }, []],
  ["a new party", { type: "addParty", party: ERIN }, ["NEW_KEYS"]],
  ["a replacement", REPLACE, ["NEW_KEYS"]],
])("the proposal that kv writes for %s has no needless warning", async (_, change, codes) => {
  const { review } = await proposed(withAllNamed(registry(LEVEL_NEWEST - 1)), change);
  expect([...review.refusals, ...review.risks, ...review.warnings].map(({ code }) => code)).toEqual(codes);
});

test("the effects of replacing a party with many clients and prefixes fit in 20 lines, and the screen merges the prefixes", async () => {
  const cluster = registry();
  cluster.apply(quota("*", 2 ** 30));
  for (let at = 0; at < 30; at++) {
    cluster.apply(rule(`dave/${at}/`, "owned"));
    cluster.tries("dave", adding("dave", `dave/${at}`, only(`dave/${at}/`)), put(`dave/${at}/a`, ""));
  }
  const { review, effects } = await proposed(cluster, REPLACE);
  const added = [...cluster.executor.governed.names.all.values()].filter((name) => name.startsWith("dave/")).length;
  expect(added).toBeGreaterThan(10);
  expect(effects).toContain(`each of ${added} other clients of dave loses: all rights`);
  expect(reviewLines(review).findLastIndex((line) => line.startsWith("effect"))).toBeLessThan(20);
  expect(screenLines(review).join()).toMatch(
    /31 groups of keys can get another owner; from dave; to erin; among .*"dave\/"/,
  );
});

describe("the effects listed in a proposal's review", () => {
  test("include, for a party's removal, the clients that it added and the keys that it owns", async () => {
    expect((await proposed(registry(), { type: "removeParty", name: "dave" })).effects).toEqual([
      "approvals needed for a change: 3 of 3 (before: 3 of 4)",
      "dave loses: administrator",
      'dave loses: read every key; write "dave/", "names/"; act for dave; add and revoke the clients of dave',
      "1 other client of dave loses: all rights",
      '2 keys under "names/" will no longer belong to dave, and have no owner',
      expect.stringMatching(/^if only some steps run: dave may keep/),
    ]);
  });

  test("come with a risk if a party leaves while a client without a name has rights", async () => {
    const cluster = registry();
    const risksOf = async (change: ProposedChange) =>
      (await proposed(cluster, change)).review.risks.filter(({ code }) => code === "KEEPS_ACCESS");
    const removal = { type: "removeParty", name: "dave" } as const;
    const replacement = { type: "replaceParty", name: "dave", party: ERIN } as const;
    for (const change of [removal, replacement])
      expect(await risksOf(change)).toMatchObject([{ text: expect.stringContaining(hex(bytesOf(id(LONER)))) }]);
    const renewal = await proposed(cluster, { ...replacement, party: { file: joiningParty("dave", 4, CLUSTER).file } });
    expect([renewal.review.risks, renewal.warnings]).toEqual([[], expect.stringContaining("without a name")]);
    withAllNamed(cluster);
    expect(await risksOf(removal)).toEqual([]);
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
      'bob gains: read "names/"; write "names/"; act for bob; add and revoke the clients of bob (without expiry)',
      expect.stringMatching(/^if \w+ has written any data, it passes to bob/),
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
    expect(effects).toEqual([
      expect.stringMatching(/will have rights without expiry \(before: 20\d\d-/),
      expect.stringMatching(/^by its own grant/),
    ]);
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
        expect.stringMatching(/^effect: erin gains: administrator /),
        "effect: every present client of dave loses: all rights",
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
    [
      "it does not compare their number",
      3,
      8,
      {
        type: "write",
        if: [compare({ prefix: "new/" }).modRevision("<", 2n)],
        do: [op.put(".quorate/rule/new/", "owned")],
      },
      /does not notice .* deleted.*joint first/,
    ],
    [
      "its comparison is always true",
      3,
      8,
      { type: "write", if: vacuous, do: [op.put(".quorate/rule/new/", "owned")] },
      /no comparison guards the keys/,
    ],
  ])(
    "gets a review warning that existing keys may change unnoticed if %s",
    async (_, count, level, change, expected) => {
      expect((await proposed(withKeys(count, level), change)).warnings).toMatch(expected);
    },
  );
});

describe("a name for an existing client", () => {
  const execute = (cluster: Shared, { type, body }: Step) => outcome(cluster.submit(cluster.signed(type, body)));

  test.each([
    ["", "own"],
    ["", "none"],
    ["erin/trial", "own"],
  ] as const)(
    "a join whose client is named %j and gets %s rights is standard, and lists that key to confirm",
    async (name, clients) => {
      const cluster = registry();
      const { file, identities } = joiningParty("erin", 4, CLUSTER);
      const client = idOf(identities.client);
      execute(
        cluster,
        encodeStep("grant", { ...grantOf("spare", only("erin/")), keys: publicKeysBytes(identities.client) }),
      );
      cluster.name(client, name);
      const { review } = await proposed(cluster, { type: "addParty", party: { file, clients } });
      expect(review.risks).toEqual([]);
      expect(review.keysToConfirm).toContainEqual({ label: "client of erin", value: hex(client) });
    },
  );

  test("in an open cluster, the review shows that the name of a new replica's key also applies to a client", async () => {
    const cluster = new Shared({}, { clients: "open" });
    cluster.apply(rule("names/", "owned"));
    cluster.run("bob", put("names/elm", ""));
    const member = { ...memberFrom(4, keyOf("replica")), signKey: bytesOf(id("spare")) };
    const { signed, effects } = await proposed(cluster, { type: "replace", id: 1, member, name: "bob" });
    execute(cluster, signed.at(-1) as Step);
    expect(cluster.tries("spare", put("names/elm", "taken"))).toEqual(["written"]);
    expect(effects.join()).toContain("a client with this id acts for bob");
  });

  function afterReplacement(level?: number) {
    const cluster = registry(level);
    execute(cluster, { type: "revoke", body: encodePartyRevocation({ party: "dave", except: id("dave") }) });
    cluster.run("dave", adding("dave", "dave/new", only("names/")));
    return { cluster, horizon: cluster.nowMs * 1_000 };
  }

  describe.each([7, 9, 10])("at level %i, the summary shows a revocation exactly if it happens", (level) => {
    test.each([
      ["dave/new", "dave/shop", 0, true],
      ["dave/new", "dave/shop", 1, false],
      [LONER, "dave/shop", 0, true],
      [LONER, "bob/shop", 0, false],
      ["dave", "dave", 0, false],
    ])("%s is named %s, %i microseconds after dave's replacement", async (label, name, after, revokes) => {
      const { cluster, horizon } = afterReplacement(level);
      const [step, number] = [naming(label, name), horizon + after];
      const { review, warnings } = await proposedAt(number - 1, cluster, [naming("spare", "dave/spare"), step]);
      cluster.submit(cluster.requestOf({ ...step, number, notAfterMs: cluster.nowMs + 1_000 }));
      expect(cluster.tries(label, put("names/ash", ""))).toEqual([revokes ? "request NOT_PERMITTED" : "written"]);
      expect(screenLines(review).join().includes("loses: all rights")).toBe(revokes);
      expect(warnings).toMatch(revokes ? /^[^\n]*because step 2 is dated before a removal[^\n]*$/ : /^$/);
    });
  });

  test("the review finds a removal that is 30 days old, and not on the first page of the record", async () => {
    const { cluster, horizon } = afterReplacement();
    for (let count = 0; count < RECORD_PAGE_MAX; count++) cluster.name(id("spare"), "spare");
    cluster.nowMs += 30 * DAY_MS;
    const { warnings } = await proposedAt(horizon, cluster, [naming("dave/new", "dave/shop")]);
    expect(warnings).toContain("dave/new loses: all rights");
  });

  test.each([
    ["own", false],
    ["none", true],
  ] as const)(
    "a party that replaces itself and takes over a client with %s rights revokes it: %s",
    async (clients, revokes) => {
      const cluster = registry();
      const { file, identities } = joiningParty("dave", 4, CLUSTER);
      execute(cluster, encodeStep("grant", { ...grantOf("spare"), keys: publicKeysBytes(identities.client) }));
      const { signed, warnings } = await proposed(cluster, {
        type: "replaceParty",
        name: "dave",
        party: { file, clients },
      });
      for (const step of signed.filter(({ type }) => ["revoke", "grant", "name"].includes(type)))
        execute(cluster, step);
      const after = await readsOf(cluster).reads.clients();
      const stays = after.clients.some((each) => each.id === hex(idOf(identities.client)) && each.state === "granted");
      expect([!stays, warnings.includes("loses: all rights")]).toEqual([revokes, revokes]);
    },
  );
});

test.each<[string, Step, boolean]>([
  ["an offer", writing({ [offer("names/elm")]: "bob" }), true],
  ["an ordinary write", MOTD, false],
])("the list of other signed steps depends on whether they change rights: %s", (_, step, isListed) => {
  const pending = [{ id: "ab".repeat(32), proposal: proposalOf([step]), approvers: [] }];
  const lines = reviewLines(reviewed([naming(LONER, "bob/app")], { pending }));
  expect(lines.join().includes("the pending proposal abab")).toBe(isListed);
});

test.each<[string, Step[]]>([
  ["new administrators", steps({ type: "administrators", keys: [keyOf("spare").signKey], threshold: 1 })],
  ["a quota", [writing(quota("bob", 1))]],
  ["a successor", [writing(successor("dave", "bob"))]],
])("in the review of %s, unread names and proposals are unchecked, not absent", (_, signed) => {
  const review = reviewed(signed, { names: new Map(), namesUnread: true, pending: [], pendingUnread: true });
  expect(screenLines(review).join()).toMatch(/other signed steps are unchecked/);
  expect(reviewLines(review).join()).not.toMatch(/unnamed|would have no name|there is no party/);
});

test("the review of a rule says that the leases of the keys beyond its limit are unchecked", async () => {
  const cluster = registry();
  for (let from = 0; from <= PRESENT_KEYS_MAX; from += 500)
    cluster.submit(cluster.requestBy(LONER, ...Array.from({ length: 500 }, (_, at) => put(`log/${from + at}`, ""))));
  const { warnings } = await proposed(cluster, { type: "rule", prefix: "log/", kind: "append" });
  expect(warnings).toContain("any of them may have a lease");
});

test("the review of a party's new keys needs --force exactly if its old clients stay", async () => {
  const cluster = registry();
  const party = { file: joiningParty("dave", 4, CLUSTER).file, clients: "none" } as const;
  const change = { type: "replaceParty", name: "dave", party } as const;
  const whole = await proposed(cluster, change);
  const cut = await proposedAt(NOW_MS * 1_000, cluster, [change], { isOpen: true });
  expect(whole.warnings).not.toContain("will keep");
  expect(cut.review.risks).toMatchObject([{ text: expect.stringContaining("2 clients of dave will keep") }]);
});

test("a removal from an open cluster has no warning about revocations", async () => {
  const cluster = new Shared({}, { clients: "open" });
  const removal = { type: "removeParty", name: "dave", threshold: 2 } as const;
  const { review } = await proposedAt(NOW_MS * 1_000, cluster, [removal], { isOpen: true });
  expect([review.risks, review.warnings]).toEqual([[], []]);
});

test("a rule for a reserved prefix does not hide who loses a key", async () => {
  const cluster = registry();
  expect(outcome(cluster.apply(rule(offer(""), "owned")))).toBe("executed");
  expect((await proposed(cluster, PUT)).effects).toContain('dave will no longer own "names/elm"');
});
