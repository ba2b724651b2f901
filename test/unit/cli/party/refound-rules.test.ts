// Tier: slow-unit
/** Founding with a default quota, and from a snapshot with rules, owners and added clients. */

import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readParty } from "../../../../cli/party/read-party.ts";
import { bytesOf, type Digest, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { clientIdOf, type Identity, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { byRole, partyFileText, signPartyFile } from "../../../../protocol/governance/party-file.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { foundingEntries } from "../../../../server/service/administration/founding-entries.ts";
import { put } from "../../service/store/fixture.ts";
import { History, Keys, START_MS } from "../snapshot/histories.ts";
import { kv } from "../streams.ts";
import { NAMES, Parties } from "./parties.ts";

function client(name: string, write: string[], more: { parent?: Digest; expiresMs?: number; propose?: string[] } = {}) {
  const identity = newIdentity(crypto);
  const grant = { keys: publicKeysBytes(identity), read: ["r/"], write, expiresMs: 0, ...more };
  return { id: clientIdOf(crypto, identity), identity, name, grant };
}

const main = client("alice", ["alice/", "extra/"]);
const lapsing = client("alice", ["temporary/"], { expiresMs: 2 * START_MS });
const shop = client("alice/shop", ["alice/shop/", "lost/", "names/"], { parent: main.id, propose: ["r/"] });
const brief = client("alice/brief", ["temporary/"], { parent: lapsing.id });
const orphan = client("alice/orphan", ["alice/"], { parent: client("alice", []).id });
const stolen = client("alice/stolen", []);
const dave = client("dave", []);
const erin = client("erin/app", ["erin/"]);

let made: Parties;
let from: string[];
const copies: Parties[] = [];
beforeAll(async () => {
  made = await Parties.create();
  const keys = await Keys.create(made.folder.in("old"));
  const granted = [main, lapsing, shop, brief, orphan, erin];
  const names = [...granted, stolen, dave].map(({ id, name }) => ({ key: bytesOf(id), name }));
  names.push({ key: keys.cluster.view.administrators[0] as Uint8Array, name: "alice" });
  const first = { level: 7, names, grants: granted.map(({ grant }) => grant), revoked: [stolen.id, dave.id] };
  const policy = Object.entries({ ".quorate/rule/names/": "owned shared" });
  const joint = (entries: string[][]) =>
    encodeJointWrite({
      type: "txn",
      conditions: [],
      operations: entries.map(([key = "", value = ""]) => ({ type: "put", key: utf8(key), value: utf8(value) })),
    });
  let history = History.of(keys, foundingEntries(crypto, first)).administer("apply", joint(policy));
  for (const [{ id }, key] of [
    [main, "names/elm"],
    [shop, "names/oak"],
    [erin, "erin/1"],
  ] as const) {
    history = history.decide([history.request("ordered", encodeStoreCommand(put(key, "v")), id)]);
  }
  history = history.administer("apply", joint([[".quorate/quota/*", "50000"]]));
  await history.writeSnapshot(made.folder.in("s.qsnap"), { roots: { 0: history.last, 1: history.last } });
  from = ["--from-snapshot", made.folder.in("s.qsnap"), "--cluster", keys.clusterPath];
});
afterAll(() => {
  for (const { folder } of [made, ...copies]) folder.remove();
});

function copy(): Parties {
  copies.push(made.copy());
  return copies.at(-1) as Parties;
}

async function founded(...options: string[]) {
  const parties = copy();
  const { code, out, err } = await parties.foundWith("alice", ...options);
  expect(code, err).toBe(0);
  const { executor, entries } = await parties.start("alice");
  const keysOf = (party: string) => executor.governed.rules?.usage.find((each) => each.party === party)?.keys;
  const writes = (id: Digest) => executor.governed.grants.rightsOf(id, 0)?.write ?? null;
  return { parties, out, err, executor, entries, keysOf, writes, alice: parties.client("alice") };
}

/** Founds with a different party file for dave, and returns the exit code and stderr. */
async function refusal(dave: { level?: number; client?: Identity }, ...options: string[]): Promise<string> {
  const parties = copy();
  const { name, level, address } = (await readParty(parties.file("dave"))).file;
  const identities = { ...byRole(() => newIdentity(crypto)), ...(dave.client && { client: dave.client }) };
  const file = signPartyFile(crypto, { name, level: dave.level ?? level, address }, identities);
  writeFileSync(parties.file("dave"), partyFileText(file));
  const { code, err } = await parties.foundWith("alice", ...options);
  return `${code} ${err}`;
}

test("kv party found --quota sets a default quota at revision 1, and only --no-quota omits it", async () => {
  const { executor, err } = await founded("--quota", "2MiB");
  expect([err, executor.revision, executor.governed.rules?.quotas]).toEqual(["", 1, [{ party: "*", bytes: 2 << 20 }]]);
  const files = ["bob", "carol", "dave"].map((name) => made.file(name));
  const unasked = await kv(["party", "found", "--dir", copy().folder.in("alice"), ...files]);
  expect(unasked).toMatchObject({ code: 2, err: expect.stringMatching(/add --quota SIZE.* or --no-quota/) });
  expect(await refusal({}, ...from, "--no-quota")).toMatch(/^2 .*the snapshot has a default quota/);
  const plain = await founded("--no-quota");
  expect([plain.err, plain.executor.revision]).toEqual(["", 0]);
  expect(readFileSync(plain.parties.of("alice", "charter.json"), "utf8")).not.toMatch(/quota|former/);
});

test("kv party found --from-snapshot without --keep preserves write rules, quotas and key owners, but not client rights", async () => {
  const { executor, out, err, keysOf, writes } = await founded(...from);
  expect(executor.governed.rules).toMatchObject({ rules: [{ kind: "owned" }], quotas: [{ bytes: 50_000 }] });
  expect([err, keysOf("alice"), writes(main.id), writes(shop.id)]).toEqual(["", 2, null, null]);
  expect([main, erin, orphan].map(({ id }) => executor.governed.names.get(id))).toEqual([
    "alice",
    "erin/app",
    "alice/orphan",
  ]);
  expect(out).toMatch(/\nowners +alice, dave, erin: any current or future party with one of these names inherits/);
});

test.each([[[]], [["--keep"]]])(
  "kv party found --from-snapshot %j gives a revoked party's client nothing",
  async (keep) => {
    const { executor, parties, out } = await founded(...from, ...keep);
    expect(executor.governed.grants.rightsOf(parties.client("dave"), 2 * START_MS)).toBeNull();
    expect(out).toMatch(new RegExp(`${hex(parties.client("dave"))} +dave +- +"dave/" +expired`));
    const asked = await founded(...from, ...keep, "--clients", "own");
    expect(asked.writes(asked.parties.client("dave"))).toEqual(["dave/"]);
  },
);

test("kv party found --from-snapshot without --keep gives a limited party's client what both it and the default allow", async () => {
  const { executor, alice, parties } = await founded(...from);
  expect(executor.governed.grants.rightsOf(alice, 0)).toMatchObject({ read: ["r/"], write: ["alice/"] });
  await parties.found("bob", NAMES.map((name) => parties.file(name)).reverse(), ...from);
  expect(readFileSync(parties.of("bob", "charter.json"))).toEqual(readFileSync(parties.of("alice", "charter.json")));
});

test("kv party found does not replace a founding from a snapshot with an empty cluster", async () => {
  const parties = copy();
  await parties.foundWith("alice", ...from);
  const before = parties.contents("alice");
  const again = await parties.foundWith("alice", "--quota", "1MiB");
  expect(again).toMatchObject({ code: 2, err: expect.stringContaining("add --from-snapshot again") });
  expect(parties.contents("alice")).toEqual(before);
});

test("kv party found --from-snapshot --quota replaces the snapshot's default quota", async () => {
  const { executor, parties } = await founded(...from, "--quota", "7");
  expect([executor.revision, executor.governed.rules?.quotas]).toEqual([
    parties.foundedUs(),
    [{ party: "*", bytes: 7 }],
  ]);
});

test("kv party found --keep moves a party's rights and application clients to its new client key, even if the old is dropped", async () => {
  const options = [...from, "--keep", "--drop-client", hex(main.id)];
  const { parties, executor, entries, alice, keysOf, writes, out } = await founded(...options);
  expect([alice, parties.client("bob"), main.id].map(writes)).toEqual([["alice/", "extra/"], ["bob/"], null]);
  expect([shop.id, orphan.id, stolen.id].map(writes)).toEqual([["alice/shop/", "names/"], null, null]);
  const { grants } = executor.governed;
  expect([grants.parentOf(shop.id), grants.expiryOf(brief.id)]).toEqual([alice, 2 * START_MS]);
  expect([grants.isFinal(stolen.id), keysOf("alice")]).toEqual([true, 2]);
  expect(out).toMatch(new RegExp(`${hex(alice)} +alice +"r/" +"alice/" "extra/"`));
  expect(out).toContain("those listed below have their kept rights instead");
  await parties.found("bob", NAMES.map((name) => parties.file(name)).reverse(), ...options);
  expect((await parties.start("bob")).entries).toEqual(entries);
});

test.for(["", "--clients own", "--clients none"])(
  "kv party found --keep %s takes nothing from the old main client",
  async (options) => {
    const { executor, writes } = await founded(...from, "--keep", ...options.split(" ").filter(Boolean));
    const { grants, names } = executor.governed;
    expect([grants.parentOf(main.id), names.get(main.id)]).toEqual([null, "alice"]);
    expect(writes(main.id)).toEqual(["alice/", "extra/"]);
  },
);

test("kv party found --keep keeps and shows an added client's right to propose", async () => {
  const { executor, out } = await founded(...from, "--keep");
  expect(executor.governed.parties.proposers(0)).toMatchObject([{ id: bytesOf(shop.id), prefixes: [bytesOf("r/")] }]);
  expect(out).toMatch(/MAY PROPOSE +KEY\n.*alice\/shop [^\n]* never +"r\/" +old\n/s);
  expect(out.match(/(?<= alice .* )(old|new)$/gm)).toEqual(["old", "old", "new"]);
});

test("kv party found --keep lets --clients override the snapshot's rights, and --drop-client remove a party's application", async () => {
  const { alice, writes, keysOf } = await founded(...from, "--keep", "--clients", "own", "--drop-client", hex(shop.id));
  expect([writes(alice), writes(shop.id), keysOf("alice")]).toEqual([["alice/"], null, 2]);
});

test("kv party found --from-snapshot --clients open drops former writers' names, which would let them own keys", async () => {
  expect((await founded(...from, "--clients", "open")).executor.governed.names.get(main.id)).toBeNull();
});

test("kv party found rejects a lowered level, an outdated party file, and another party's old client key", async () => {
  expect(await refusal({ level: 11 })).toMatch(
    new RegExp(`^2 .*of dave lowers the level from ${LEVEL_NEWEST} to 11.* --level 11`),
  );
  expect(await refusal({ level: 11 }, "--level", "12")).toMatch(/^2 .*the party files give level 11/);
  expect(await refusal({ level: 11 }, "--level", "11")).toBe("0 ");
  expect(await refusal({ level: 10 }, "--level", "10")).toMatch(/^2 .*of dave is from too old a release/);
  expect(await refusal({ client: main.identity }, ...from)).toMatch(/^2 .*of dave has keys of the old cluster/);
});

test.for([main, shop])("kv party found refuses a party file with the old key of its own client $name", async (old) => {
  const parties = copy();
  const { name, level, address } = readParty(parties.file("alice")).file;
  const identities = { ...byRole(() => newIdentity(crypto)), client: old.identity };
  writeFileSync(parties.file("alice"), partyFileText(signPartyFile(crypto, { name, level, address }, identities)));
  const { code, err } = await parties.foundWith("bob", ...from, "--keep", "--drop-client", hex(old.id));
  const rights = code === 0 ? (await parties.start("bob")).executor.governed.grants.rightsOf(old.id, 0) : null;
  expect([rights?.read, code]).toEqual([undefined, 2]);
  expect(err).toContain("the party file of alice has keys of the old cluster");
});

test("kv init --from-snapshot takes their owners from keys only with --without owners", async () => {
  const init = ["init", "--dir", made.folder.in("restored"), ...from];
  expect(await kv(init)).toMatchObject({ code: 2, err: expect.stringMatching(/lose their owners.*--without owners/) });
  expect((await kv([...init, "--without", "owners"])).code).toBe(0);
});
