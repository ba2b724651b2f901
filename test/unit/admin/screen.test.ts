// Tier: slow-unit
/** The review before the prompt fits one screen, in an order that no proposer can change. */

import { expect, test } from "vitest";
import { planOf } from "../../../admin/review/plan.ts";
import type { Review } from "../../../admin/review/review.ts";
import { screenLines } from "../../../admin/review/screen.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { folded } from "../../../cli/terminal/folding.ts";
import { op } from "../../../client/kv/operations.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { REPLICA_ID_MAX } from "../../../protocol/base/limits.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { viewOf } from "../../../protocol/ordering/view.ts";
import { addressOf, crypto } from "../protocol/view-fixture.ts";
import { CLUSTER } from "../service/fixtures.ts";
import { adding, id, keyOf, only } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";
import { EVERYDAY, NEW_KEY, parties, proposed, rotation, VIEW } from "./everyday.ts";
import { administrators, joiningParty, names as NAMES, reviewed, steps } from "./named-parties.ts";

/** The id above the screen, and the prompt below it. */
const OTHER_ROWS = 2;
const rowsOf = (review: Review): string[] => screenLines(review).flatMap((line) => folded(line, 100).split("\n"));

test("each everyday proposal fits 24 rows of 100 columns, cuts nothing, and advises no other command", async () => {
  const screens: string[] = [];
  for (const [what, change] of Object.entries(EVERYDAY)) {
    const { review } = await proposed(parties(), change);
    const rows = rowsOf({
      ...review,
      note: '"as agreed on Monday"',
      dropsOldClients: "party" in change && change.type !== "quota" && change.type !== "successor",
    });
    expect.soft(rows.length + OTHER_ROWS, what).toBeLessThanOrEqual(24);
    expect.soft(rows.join("\n"), what).not.toMatch(/NOT SHOWN|see the steps|warning: .*\bkv [a-z]|level \d/);
    screens.push(`==== ${what}\n${rows.join("\n")}\n`);
  }
  await expect(
    screens.join("\n").replace(/\b[0-9a-f]{8,64}\b/g, (digits) => "0".repeat(digits.length)),
  ).toMatchFileSnapshot("screens.txt");
});

test("many clients with long prefixes are counted, and the new threshold comes first and last", async () => {
  const cluster = parties();
  for (let at = 0; at < 63; at++)
    cluster.run("dave", adding("dave", `dave/shop-${at}`, { write: [`dave/shop-${at}/${"archive ".repeat(100)}`] }));
  const change = {
    ...rotation("dave-inc", 1),
    names: [
      { key: hex(NEW_KEY), name: "dave-inc" },
      { key: hex(id("dave")), name: "dave-inc" },
    ],
  };
  const { review } = await proposed(cluster, change as ProposedChange);
  const rows = rowsOf(review);
  expect(JSON.stringify(review.effects).length).toBeGreaterThan(10_000);
  expect(rows.length + OTHER_ROWS, rows.join("\n")).toBeLessThanOrEqual(30);
  expect(rows.join("\n")).toMatch(/\n {2}\d\d clients lose rights; of dave;/);
  expect(rows.at(-1)).toMatch(/^AFTERWARDS ONE APPROVAL IS ENOUGH/);
});

test("no prefix can hide behind others", () => {
  const grant = (write: string[]) =>
    screenLines(reviewed(steps({ type: "grant", keys: publicKeysBytes(keyOf("spare")), write }))).find((line) =>
      line.includes("gains rights"),
    );
  const decoys = (first: (at: number) => string) => Array.from({ length: 60 }, (_, at) => `${first(at)}-${at}/`);
  expect(grant([...decoys(() => "dave/shop"), "alice/private/ledger"])).toMatch(
    /write keys that begin with "alice\/\w+", "dave\/shop-"/,
  );
  expect(grant(decoys((at) => String.fromCharCode(48 + at)))).toContain("write keys that may begin with anything");
});

test("a value, a note or a list of keys that is too long is flagged, and does not lengthen the screen", async () => {
  const puts = Array.from({ length: 100 }, (_, at) => op.put(`fees/${at}`, "x".repeat(500)));
  const { review } = await proposed(parties(), { type: "write", do: puts, compare: false });
  const rows = rowsOf({ ...review, note: `"${"n".repeat(1_000)}"` });
  expect(rows.length).toBeLessThanOrEqual(12);
  expect(rows.join("\n")).toMatch(
    /100 keys or ranges change; it writes keys that begin with "fees\/".*\n.*the values are NOT SHOWN/,
  );
});

test("names that give one party the threshold are announced last", () => {
  const renaming = (count: number, name: string) =>
    screenLines(
      reviewed(steps({ type: "name", names: administrators.slice(0, count).map((key) => ({ key: hex(key), name })) })),
    );
  expect(renaming(2, "dave").at(-1)).toMatch(/^AFTERWARDS ONE PARTY CAN CHANGE EVERYTHING ALONE: dave /);
  expect(renaming(1, "dave").join()).not.toContain("AFTERWARDS");
});

const screenOf = async (change: ProposedChange, cluster = parties()) =>
  screenLines((await proposed(cluster, change)).review).join("\n");

test("a party that joins with the last replica id draws a warning", async () => {
  const file = joiningParty("erin", REPLICA_ID_MAX, CLUSTER).file;
  expect(await screenOf({ type: "addParty", party: { file } })).toMatch(
    /warning: .* only 0 will remain for new replicas/,
  );
});

test("a grant shows a prefix that its client holds only through a shared rule or its parent", async () => {
  for (const client of ["dave", "dave/app"]) {
    const screen = await screenOf({ type: "grant", keys: publicKeysBytes(keyOf(client)), ...only("names/") });
    expect(screen).toMatch(/by its own grant, .* will have: read "names\/"; write "names\/"/);
  }
});

test("without a connection, every name is shown, and a main client is called one", () => {
  const [first, second] = [hex(id("bob/app")), hex(id("alice/app"))];
  const names = new Map([
    [first, "bob/app"],
    [second, "alice/app"],
  ]);
  const change = steps({
    type: "name",
    names: [
      { key: first, name: "bob/shop" },
      { key: second, name: "alice" },
    ],
  });
  const screen = screenLines(reviewed(change, { names, level: null })).join("\n");
  expect(screen).toMatch(/will be named bob\/shop\n.*will be named alice, as a main client/);
});

test("a name of no party takes the client's data out of every quota", async () => {
  const screen = await screenOf({ type: "name", names: [{ key: hex(id("dave/app")), name: "dave2/app" }] });
  expect(screen).toContain("until that is a party, to no party, outside every quota");
});

test("a few small writes show their values, even over a long one", async () => {
  const cluster = parties();
  cluster.tries("alice", put("alice/a", "x".repeat(400)));
  const screen = await screenOf({ type: "write", do: ["alice/a", "b", "c"].map((key) => op.put(key, "12")) }, cluster);
  expect(screen.match(/(=|->) "12"/g)).toHaveLength(3);
});

test("a move shows a peer port that does not follow the client port", async () => {
  const address = { ...addressOf(9), peerPort: 1 };
  expect(await screenOf({ type: "setAddress", id: 2, address })).toContain(`${address.clientPort},1,`);
});

test("a move of the only member to another host says that it keeps accepting writes", () => {
  const alone = viewOf(crypto, { ...VIEW, f: 0, members: VIEW.members.slice(0, 1) });
  const { notes } = planOf(crypto, alone, { type: "setAddress", id: 0, address: { ...addressOf(0), host: "other" } });
  expect(notes.at(-1)).toMatch(/keeps accepting writes.*stop it before you copy/);
});

test("a file that claims that a key has its new name already hides neither the name nor the key", () => {
  const key = hex(id("alice/app"));
  const change = steps({
    type: "name",
    names: [
      { key: hex(id("spare")), name: "alice/backup" },
      { key, name: "dave" },
    ],
  });
  const names = new Map([...NAMES, [key, "dave"]]);
  const screen = screenLines(reviewed(change, { names, namesUnverified: true, level: null })).join("\n");
  expect(screen).toContain("will be named dave, as a main client");
  expect(screen).toMatch(new RegExp(`client of dave: +${key}`));
});

test("made-up names do not push a party out of a merged line", async () => {
  const given = ["bob", ..."wxyz".split("").map((letter) => letter.repeat(32))];
  const names = given.map((name) => ({ key: hex(id(`key of ${name}`)), name }));
  expect(await screenOf({ type: "name", names })).toContain("to bob, 4 names of no party");
});
