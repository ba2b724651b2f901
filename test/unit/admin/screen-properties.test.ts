// Tier: slow-unit
/** What `kv` and the console show an approver depends on every signed field, and no unsigned name hides any of it. */
import { expect, test } from "vitest";
import { readPresent } from "../../../admin/reads/read-present.ts";
import { type OfflineContext, offlineReviewOf } from "../../../admin/review/offline.ts";
import { planOf } from "../../../admin/review/plan.ts";
import type { Review } from "../../../admin/review/review.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { screenText } from "../../../cli/proposal/text.ts";
import { compare, op } from "../../../client/index.ts";
import { bytesOf, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import {
  encodeNamedGrant,
  encodePartyRevocation,
  partyRevocationIn,
  splitGrant,
} from "../../../protocol/governance/party-access.ts";
import type { Proposal, Step } from "../../../protocol/governance/proposal.ts";
import { encodeStep, STATEMENTS } from "../../../protocol/governance/statements.ts";
import { renderProposal } from "../apps/console/proposal-page.ts";
import { testIo } from "../cli/streams.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { id, keyOf, only } from "../service/rules/fixture.ts";
import { ADMINISTRATORS, EVERYDAY, NEW_KEY, parties, party, proposed, rotation, VIEW } from "./everyday.ts";
import { NOW_MS, proposalOf, reviewed, steps } from "./named-parties.ts";
import { readsOf, withStatus } from "./party-reads.ts";

const cluster = parties();
const sources = readsOf(cluster, withStatus(cluster), VIEW);
const known = { level: cluster.executor.level, chain: sources.chain, names: await sources.reads.names() };
const PROVEN = new Map([...known.names].map(([key, name]) => [key, { name, signedMs: null }]));
const UNPROVEN = { proven: new Map() };

function offline(what: Proposal | readonly Step[], context: Partial<OfflineContext> = {}): Review {
  const honest = { crypto, chain: known.chain, nowMs: NOW_MS, proven: PROVEN, claimed: known.names };
  return offlineReviewOf("steps" in what ? what : proposalOf(what), { ...honest, ...context });
}

/** Without the id, which differs for any two proposals but tells an approver nothing. */
const print = (review: Review): string =>
  screenText({ options: {}, io: testIo(), values: true }, { ...review, id: "" });

const grant = (...prefixes: string[]): ProposedChange => ({
  type: "grant",
  keys: publicKeysBytes(keyOf("spare")),
  name: "bob",
  ...only(...prefixes),
});
const SEVEN = [..."0123456"];
const CHANGES: Record<string, ProposedChange> = {
  ...EVERYDAY,
  "a main client": grant("bob/"),
  "a long grant": grant(...SEVEN.map((at) => `shared/customers/europe/region-${at}/`)),
  "a revocation of unknown clients": { type: "revoke", id: hex(id("x")), others: [hex(id("y"))] },
  "a second grant": { type: "grant", keys: publicKeysBytes(keyOf("bob")), name: "bob", ...only("bob/", "x/") },
  "deleted names": { type: "name", names: ["x", "y"].map((label) => ({ key: hex(id(label)), name: "" })) },
  "a long value": { type: "write", do: [op.put("fees/basic", "1".repeat(600))] },
  "seven values": { type: "write", do: SEVEN.map((at) => op.put(`fees/${at}`, at)) },
  "a condition": { type: "write", if: [compare("dave/veto").modRevision("=", 0n)], do: [op.put("fees/basic", "12")] },
  "seven conditions": {
    type: "write",
    if: SEVEN.map((at) => compare(`veto/${at}`).modRevision("=", 0n)),
    do: [op.put("fees/basic", "12")],
  },
  "a deploy's guard": {
    type: "write",
    if: [compare({ prefix: "new/" }).count("=", 0), compare({ prefix: "new/" }).modRevision("<", 1n)],
    do: [op.put("new/a", "1\n2\n")],
    compare: false,
  },
  "a deletion": { type: "write", do: [{ type: "deleteRange", prefix: "names/" }] },
  "an offer": { type: "write", do: [op.put(".quorate/offer/names/elm", "bob")] },
  "a compaction": { type: "compact", revision: 2n },
  "a retention": { type: "limitHistory", limits: { seconds: 7200, changes: 1e6, bytes: 2 ** 30 } },
};

/** Leaves out the digests of a reconfiguration, which follow from its change. */
function decode(step: Step): unknown {
  if (step.type === "reconfigure") return STATEMENTS.reconfigure.decode(step.body).change;
  if (step.type !== "grant") return partyRevocationIn(step) ?? STATEMENTS[step.type].decode(step.body);
  const { grant, name } = splitGrant(step.body);
  return { ...STATEMENTS.grant.decode(grant), name };
}

/** Null if `tree` does not have valid values for steps like these. */
function encode(like: readonly Step[], tree: unknown): Proposal | null {
  const { steps, ...header } = tree as Proposal;
  let view = VIEW;
  const bodyOf = (step: Step, value: never): Uint8Array => {
    const { member, name, view: during } = value as Record<"member" | "name" | "view", never>;
    if (step.type === "invite") return STATEMENTS.invite.encode(member, during);
    if (step.type === "grant") return encodeNamedGrant(STATEMENTS.grant.encode(value), name);
    if (partyRevocationIn(step)) return encodePartyRevocation(value);
    if (step.type !== "reconfigure") return STATEMENTS[step.type].encode(value);
    const expected = view.digest;
    view = planOf(crypto, view, value).next;
    return STATEMENTS.reconfigure.encode({ expected, resulting: view.digest, change: value });
  };
  try {
    return { ...header, steps: like.map((step, at) => ({ ...step, body: bodyOf(step, steps[at] as never) })) };
  } catch {
    return null;
  }
}

const isTree = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !(value instanceof Uint8Array);
const serialize = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (each instanceof Uint8Array ? `0x${hex(each)}` : each));

function listFields(value: unknown, path = ""): [path: string, value: unknown][] {
  const below = isTree(value) ? Object.entries(value) : [];
  return [[path, value], ...below.flatMap(([key, each]) => listFields(each, `${path}.${key}`))];
}

function replace(value: unknown, paths: readonly string[], other: unknown, path = ""): unknown {
  if (paths.includes(path)) return other;
  if (!isTree(value)) return value;
  const entries = Object.entries(value).map(([key, each]) => [key, replace(each, paths, other, `${path}.${key}`)]);
  return Array.isArray(value) ? entries.map(([, each]) => each) : Object.fromEntries(entries);
}

const OTHER = keyOf("other");
const VETO = { from: bytesOf("go"), to: bytesOf("go\0"), target: 1, relation: 0, number: 1, bytes: bytesOf("") };

/** Another key, and one with the same first digits. */
function varyKey(key: Uint8Array): Uint8Array[] {
  return [
    publicKeysBytes(OTHER).slice(0, key.length),
    Uint8Array.from(key, (byte, at) => (at === 20 ? byte ^ 1 : byte)),
  ];
}

function vary(path: string, value: unknown): unknown[] {
  if (Array.isArray(value)) {
    const added = path.endsWith("conditions") ? [VETO] : /(read|write)$/.test(path) ? ["names/", "z/"] : [];
    return [...value.map((_, at) => value.toSpliced(at, 1)), ...added.map((each) => [...value, each])];
  }
  if (typeof value === "number") return [value + 1, value - 1];
  if (typeof value === "string")
    return value.length === 32
      ? varyKey(Buffer.from(value, "latin1")).map((key) => latin1(key))
      : [`${value}0`, "alice"];
  if (!(value instanceof Uint8Array)) return typeof value === "boolean" ? [!value] : [];
  if (value.length === 32 || value.length === 64) return varyKey(value);
  return [Uint8Array.of(...value, 48), Uint8Array.of(...value.slice(0, -1), 57)];
}

/** The review warns where the date matters, the flag has no effect, and a joiner signs its own ports. */
const HARMLESS = /^\.number$|^\.dropsOldClients$|member\.(peer|admin)Port$/;

async function printAll(proposal: Proposal): Promise<string[]> {
  const ofFile = offline(proposal);
  if (ofFile.refusals.length > 0) return [print(ofFile)];
  const present = await readPresent(sources, { ...known, steps: proposal.steps }, {});
  const online = reviewed(proposal, { ...known, present });
  return [print(ofFile), print(online), renderProposal(online)];
}

test.each(Object.entries(CHANGES))(
  "every signed field of %s changes the screen, offline, online and in the console",
  async (_, change) => {
    const { signed } = await proposed(cluster, change);
    const original = proposalOf(signed);
    const tree = { ...original, steps: signed.map(decode) };
    const [fields, screens, seen] = [listFields(tree), await printAll(original), new Set([serialize(original)])];
    expect(serialize(encode(signed, tree))).toBe(serialize(original));
    expect(screens.join()).not.toMatch(/needs --force|cannot be approved/);
    const pathsOf = (value: unknown): string[] =>
      fields.flatMap(([path, each]) => (serialize(each) === serialize(value) ? path : []));
    const written = fields.filter(([path]) => /operations\.\d+\.key$/.test(path)).flatMap(([, key]) => pathsOf(key));
    const ownRevisions = written
      .filter((path) => path.endsWith(".from"))
      .map((path) => path.replace(/from$/, "number"));
    const silent: string[] = [];
    for (const [path, value] of fields.filter(([path]) => !HARMLESS.test(path) && !ownRevisions.includes(path))) {
      // A value that several steps repeat must change in all of them, or the proposal is no longer standard.
      const variants = vary(path, value).flatMap((other) =>
        [[path], pathsOf(value)].map((paths) => replace(tree, paths, other)),
      );
      for (const proposal of variants.flatMap((each) => encode(signed, each) ?? [])) {
        if (seen.has(serialize(proposal))) continue;
        seen.add(serialize(proposal));
        for (const [at, screen] of (await printAll(proposal)).entries())
          if (screen === screens[at]) silent.push(`${path} (${["offline", "online", "console"][at]})`);
      }
    }
    expect(seen.size).toBeGreaterThan(5);
    expect(silent).toEqual([]);
  },
);

test("a value that does not fit is printed above the screen, which says so", async () => {
  const { review } = await proposed(cluster, CHANGES["a long value"] as ProposedChange);
  expect(print(review)).toMatch(/= "1{600}"\n\nproposal .*THE CHANGES ARE LISTED ABOVE/s);
});

test("a second condition on a written key is shown", async () => {
  const conditions = [0n, 999n].map((revision) => compare("fees/basic").modRevision("=", revision));
  const { review } = await proposed(cluster, { type: "write", if: conditions, do: [op.put("fees/basic", "12")] });
  expect(print(review)).toContain('only if "fees/basic": modRevision = 999');
});

test("an upgrade shows its first level", () => {
  const levels = [3, 4, 5].map((level) => encodeStep("upgrade", level));
  expect(print(offline(levels))).not.toBe(print(offline(levels.slice(1))));
});

test("the first names of present administrators are shown with their labels", async () => {
  const signed = ["alice", "bob/cold"].map((name, at) =>
    encodeStep("name", { key: ADMINISTRATORS[at] as Uint8Array, name }),
  );
  const unnamed = parties();
  for (const key of ADMINISTRATORS) unnamed.name(latin1(key), "");
  const reads = readsOf(unnamed, withStatus(unnamed), VIEW);
  const context = { ...known, names: await reads.reads.names() };
  const present = await readPresent(reads, { ...context, steps: signed }, {});
  expect(print(reviewed(signed, { ...context, present }))).toContain("bob/cold");
});

const REPLICA_KEY = VIEW.members[3]?.signKey as Uint8Array;
const SECOND_SEAT: ProposedChange = { type: "administrators", keys: [REPLICA_KEY, ...ADMINISTRATORS.slice(1)] };
const rename = (name: string, count: number): ProposedChange => ({
  type: "name",
  names: ADMINISTRATORS.slice(0, count).map((key) => ({ key: hex(key), name })),
});
const RISKY: Record<string, ProposedChange> = {
  "a replica's key as an administrator": SECOND_SEAT,
  "a party's second administrator key": rotation("bob"),
  "names that give sole control": rename("dave", 3),
  "a deleted name": rename("", 1),
  "a join with a threshold of one": { type: "addParty", party: party("erin"), threshold: 1 },
  "a removed party": { type: "removeParty", name: "dave" },
};
/** These need the true names. Without proofs, one warning that lists their dangers stands for them. */
const OF_HOLDERS = ["PARTY_POWER", "PARTY_ACCESS", "SOLE_CONTROL", "UNNAMED_KEY"];

test.each(Object.entries({ ...EVERYDAY, ...RISKY }))(
  "no name in the file of %s hides a key or a warning",
  async (_, change) => {
    const { signed, review: online } = await proposed(cluster, change);
    const honest = offline(signed);
    const confirmed = [online, honest].flatMap(({ keysToConfirm = [] }) => keysToConfirm.map(({ value }) => value));
    const findings = [...honest.warnings, ...honest.risks].filter(({ code }) => code !== "NEW_KEYS");
    const keys = [...new Set([...known.names.keys(), ...confirmed])];
    for (const forged of [...keys.map((key) => [key]), keys]) {
      for (const name of ["alice", "dave", "erin", "bob/app", null]) {
        const names = new Map([...known.names].filter(([key]) => !forged.includes(key)));
        if (name) for (const key of forged) names.set(key, name);
        for (const proven of [PROVEN, UNPROVEN.proven]) {
          const screen = print(offline(signed, { claimed: names, proven }));
          const isCovered = (code: string): boolean =>
            proven !== PROVEN &&
            [...OF_HOLDERS, "HOLDERS_OUTDATED"].includes(code) &&
            screen.includes("with unproven names");
          expect(
            confirmed.filter((key) => !screen.split("confirm each key")[1]?.includes(key)),
            screen,
          ).toEqual([]);
          expect(
            findings.filter(({ code, text }) => !screen.includes(text) && !isCovered(code)),
            screen,
          ).toEqual([]);
        }
      }
    }
  },
);

test("a replica's key that becomes an administrator's under a forged name is pointed out, and must be confirmed", async () => {
  const names = new Map([...known.names, [hex(REPLICA_KEY), "alice"]]);
  const { signed } = await proposed(cluster, SECOND_SEAT);
  expect(print(offline(signed, { claimed: names }))).toContain(`administrator of dave: ${hex(REPLICA_KEY)}`);
  const screen = print(offline(signed, { ...UNPROVEN, claimed: names }));
  expect(screen).toContain(`administrator: ${hex(REPLICA_KEY)}`);
  expect(screen).toMatch(/warning: no signed step says which party holds .* already in use \(replica 3\)/);
});

test("a file that claims that one party has all keys already does not hide that it gets them", async () => {
  const names = new Map(ADMINISTRATORS.map((key) => [hex(key), "dave"]));
  const { signed } = await proposed(cluster, rename("dave", 3));
  const outdated = new Map([...names].map(([key, name]) => [key, { name, signedMs: 0 }]));
  for (const proven of [UNPROVEN.proven, outdated])
    expect(print(offline(signed, { claimed: names, proven }))).toMatch(
      /dave would have 3 administrators' keys.*ONE PARTY CAN CHANGE EVERYTHING ALONE: dave/s,
    );
});

test.each(Object.entries({ ...EVERYDAY, ...RISKY }))(
  "without proofs, %s shows no name of the file, and needs --force as online, or if it changes seats",
  async (_, change) => {
    const { signed, review: online } = await proposed(cluster, change);
    const codesOf = (findings: Review["risks"]): string[] => [...new Set(findings.map(({ code }) => code))].sort();
    const [proven, unproven] = [offline(signed), offline(signed, UNPROVEN)];
    expect(codesOf(proven.risks)).toEqual(codesOf(online.risks));
    const changesSeats = proven.warnings.some(({ code }) => code === "HOLDERS_OUTDATED");
    expect(codesOf(unproven.risks).includes("HOLDERS_UNKNOWN")).toBe(changesSeats);
    expect(unproven.risks.length > 0).toBe(changesSeats || online.risks.length > 0);
    expect(codesOf(unproven.warnings)).toContain("NAMES_UNPROVEN");
    expect(codesOf(proven.warnings).join()).not.toMatch(/NAMES_|HOLDERS_UNKNOWN/);
    const claimed = new Map([...known.names].map(([key, name]) => [key, `forged-${name}`]));
    for (const context of [{ claimed }, { ...UNPROVEN, claimed }])
      expect(JSON.stringify(offline(signed, context))).not.toContain("forged-");
  },
);

test("a leaver that only the file names is not shown", async () => {
  const signed = steps({ type: "removeParty", name: "dave" }, { view: VIEW, names: known.names, isOpen: true });
  expect(print(offline(signed))).toContain("dave leaves");
  expect(JSON.stringify(offline(signed, UNPROVEN))).not.toMatch(/dave|NON_STANDARD/);
});

test("swapped names do not make the theft of a seat look like a rotation", async () => {
  const [alice, , , dave] = ADMINISTRATORS.map(hex) as [string, string, string, string];
  const theft = { ...rotation("dave"), keys: [NEW_KEY, ...ADMINISTRATORS.slice(1)] } as ProposedChange;
  const claimed = new Map([...known.names, [alice, "dave"], [dave, "alice"]]);
  expect(print(offline((await proposed(cluster, theft)).signed, { claimed }))).toMatch(
    /alice loses: administrator.*disagrees with the proven name.*needs --force: dave would have 2/s,
  );
});
