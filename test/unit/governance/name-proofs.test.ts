/** Which names a carrier of files can and cannot prove to an offline signer (protocol section 11, "Names offline"). */
import { expect, test } from "vitest";
import { nameProofsText, proveNames, readNameProofs, selectNamings } from "../../../admin/ballots/name-proofs.ts";
import { listMisnamedKeys, type ProposalFile } from "../../../admin/ballots/proposal-file.ts";
import { type Digest, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { type Identity, newIdentity } from "../../../protocol/crypto/identity.ts";
import { encodeStep } from "../../../protocol/governance/statements.ts";
import { type SignedStatement, signStatement } from "../../../protocol/ordering/administration.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { DAY_MS, Parties, WAIT } from "./parties.ts";

const KEY = newIdentity(crypto).signKey;
const KEYS = new Set([hex(KEY)]);
const nameStep = (name: string) => encodeStep("name", { key: KEY, name });

function naming(parties: Parties, name: string, by: (number | Identity)[], cluster = parties.keys.cluster) {
  const signers = by.map((each) => parties.caster(each).administrator);
  return signStatement(
    cluster,
    { ...nameStep(name), number: parties.nowMs * 1_000, notAfterMs: parties.nowMs },
    signers,
  );
}

/** The charter calls the key alice. */
function nameBy({ chain }: Parties, ...given: SignedStatement[]): string | undefined {
  const statements = readNameProofs(utf8(nameProofsText(given)), "p.json.names");
  return proveNames(crypto, KEYS, { chain, founding: new Map([[hex(KEY), "alice"]]), statements }).get(hex(KEY))?.name;
}

function keepAdministrators(parties: Parties, kept: number[], threshold: number): void {
  const keys = [0, 1, 2, 3].map((at) => (kept.includes(at) ? parties.administrator(at) : newIdentity(crypto)).signKey);
  for (const step of parties.steps({ type: "administrators", keys, threshold })) parties.atOnce(step);
}

test("the newest statement counts, in whatever order they come, and also if it deletes the name", () => {
  const parties = new Parties();
  const [first, second, third] = ["bob", "carol", ""].map((name) => naming(parties, name, [0, 1, 2])) as [
    SignedStatement,
    SignedStatement,
    SignedStatement,
  ];
  expect([nameBy(parties), nameBy(parties, second, first), nameBy(parties, third, first)]).toEqual([
    "alice",
    "carol",
    undefined,
  ]);
});

test("too few signatures, a stranger's, those for another cluster and an edited name prove nothing", () => {
  const parties = new Parties();
  const forgeries = [
    naming(parties, "dave", [2, 3]),
    naming(parties, "dave", [2, 3, newIdentity(crypto)]),
    naming(parties, "dave", [1, 2, 3], "x".repeat(32) as Digest),
    { ...naming(parties, "bob", [1, 2, 3]), ...nameStep("dave") },
  ];
  expect(forgeries.map((each) => nameBy(parties, each))).toEqual(forgeries.map(() => "alice"));
});

test("a proof outlasts the key of one signer, but former keys and one present administrator cannot make one", () => {
  const parties = new Parties();
  const [honest, forged] = [naming(parties, "bob", [0, 1, 2]), naming(parties, "dave", [1, 2, 3])];
  keepAdministrators(parties, [0, 1], 3);
  expect([nameBy(parties, honest), nameBy(parties, forged)]).toEqual(["bob", "alice"]);
});

test("the approvals of a pending proposal do not count by the lower threshold of an earlier view", () => {
  const parties = new Parties({ threshold: 2 });
  const earlier = naming(parties, "bob", [0, 1]);
  keepAdministrators(parties, [0, 1, 2, 3], 3);
  parties.nowMs += DAY_MS;
  expect(nameBy(parties, earlier, naming(parties, "dave", [2, 3]))).toBe("bob");
});

test("the record supplies the last statement for each key", async () => {
  const parties = new Parties();
  for (const name of ["bob", "carol"]) parties.atOnce(nameStep(name));
  const statements = selectNamings(crypto, (await parties.client().reads.log(WAIT)).entries, KEYS);
  expect([statements.length, nameBy(parties, ...statements)]).toEqual([1, "carol"]);
});

test.each([
  "",
  "{}",
  '{"format":1,"type":"names","statements":[["0"]]}',
  '{"format":1,"type":"names","statements":[["00"]]}',
])("the damaged file %j is rejected", (text) =>
  expect(() => readNameProofs(utf8(text), "p.json.names")).toThrow(/^p\.json\.names /),
);

test.each([
  ["its true name", "alice/app", false],
  ["no name", undefined, true],
])("an import notices that a step takes over a client, if the file has %s", (_, claimed, isMisnamed) => {
  const parties = new Parties();
  const key = new Uint8Array(32).fill(7);
  const namesOf = (name?: string) => new Map(name ? [[hex(key), name]] : []);
  const proposal = parties.proposal([encodeStep("name", { key, name: "dave/app" })]);
  const file = { id: "", proposal, chain: parties.chain, ballots: [], approvers: [], names: namesOf(claimed) };
  const misnamed = listMisnamedKeys(crypto, file, { view: parties.view, names: namesOf("alice/app") });
  expect(misnamed).toEqual(isMisnamed ? [hex(key)] : []);
});

test.each([
  ["the true name", "alice", "alice", false],
  ["another name", "dave", "alice", true],
  ["no name", undefined, "alice", true],
  ["a name that the key lacks", "dave", undefined, true],
  ["no name yet, which its own step gives", undefined, "erin", false],
])("an import notices whether a seat is misnamed if the file has %s", (_, claimed, actual, isMisnamed) => {
  const parties = new Parties();
  const key = parties.administrator(0).signKey;
  const namesOf = (name?: string) => new Map(name ? [[hex(key), name]] : []);
  const file: ProposalFile = {
    id: "",
    proposal: parties.proposal([encodeStep("name", { key, name: "erin" })]),
    chain: parties.chain,
    ballots: [],
    approvers: [],
    names: namesOf(claimed),
  };
  expect(listMisnamedKeys(crypto, file, { view: parties.view, names: namesOf(actual) })).toEqual(
    isMisnamed ? [hex(key)] : [],
  );
});
