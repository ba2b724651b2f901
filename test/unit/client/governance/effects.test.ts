/** A review shows the difference that the signed steps make, and warns of a rule whose keys can still change. */
import { describe, expect, test } from "vitest";
import { readPresent } from "../../../../client/governance/present.ts";
import { reviewLines } from "../../../../client/governance/review.ts";
import type { ProposedChange } from "../../../../client/governance/steps.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { crypto } from "../../protocol/view-fixture.ts";
import { adding, id, keyOf, LONER, only, outcome, PARTIES, rule, Shared } from "../../service/rules/fixture.ts";
import { put, remove, txn } from "../../service/store/fixture.ts";
import { joiningParty, reviewed, steps } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

function registry(level = 8): Shared {
  const cluster = Shared.with(rule("names/", "owned shared"), { level });
  for (const party of PARTIES) cluster.grant(party, { read: [""], write: [`${party}/`] });
  cluster.run("dave", adding("dave", "dave/app", only("names/")));
  cluster.tries("dave/app", put("names/elm", ""), put("names/oak", ""));
  return cluster;
}

async function proposed(cluster: Shared, change: ProposedChange) {
  const { reads, chain, view } = readsOf(cluster);
  const context = { view, level: cluster.executor.level, names: await reads.names() };
  const present = await readPresent({ crypto, reads }, { ...context, steps: steps(change, context) }, {});
  const signed = steps(change, { ...context, present });
  const review = reviewed(signed, { ...context, chain, present });
  const plain = (findings: readonly { text: string }[]) => findings.map(({ text }) => text.replace(/ \(\w{8}\)/g, ""));
  return { signed, review, effects: plain(review.effects ?? []), warnings: plain(review.warnings).join("\n") };
}

describe("the effects listed in a proposal's review", () => {
  test("include, for a party's removal, the clients that it added and the keys that it owns", async () => {
    expect((await proposed(registry(), { type: "removeParty", name: "dave" })).effects).toEqual([
      "seats of dave: none (before: 0 replicas and 1 administrator key)",
      '2 keys under "names/" will no longer belong to dave, and have no owner',
      'dave may no longer read every key; write "dave/", "names/"; act for dave; add and revoke the clients of dave',
      'dave/app may no longer read "names/"; write "names/"; act for dave',
    ]);
  });

  test("name, for a party's removal with a successor, the new owner of its keys", async () => {
    const { effects } = await proposed(registry(), { type: "removeParty", name: "dave", successor: "alice" });
    expect(effects).toContain('2 keys under "names/" will pass from dave to alice');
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
      '2 keys under "names/" will no longer belong to dave',
      'alice, bob, carol, dave, dave/app may no longer write "names/"',
    ]);
  });

  test("name the owner of an owned key that the proposal overwrites", async () => {
    const { effects } = await proposed(registry(), { type: "write", do: [op.put("names/elm", "x")] });
    expect(effects).toEqual(['dave will no longer own "names/elm"']);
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
