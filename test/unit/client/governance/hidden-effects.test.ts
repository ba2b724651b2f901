// Tier: slow-unit
/**
 * Random proposals run on the real executor: any of their steps, in any order. Whatever a client can do at some stage, and could not do
 * before, the review must have shown. The facts come from the executor and from trial writes, not from the client's own prediction.
 */
import fc from "fast-check";
import { expect, it } from "vitest";
import { planOf } from "../../../../client/governance/plan.ts";
import { readPresent } from "../../../../client/governance/present.ts";
import type { Finding } from "../../../../client/governance/review.ts";
import { bytesOf, hex, latin1, prefixEnd } from "../../../../protocol/base/bytes.ts";
import type { JointOperation } from "../../../../protocol/governance/joint-write.ts";
import { encodeNamedGrant, encodePartyRevocation } from "../../../../protocol/governance/party-access.ts";
import type { Step } from "../../../../protocol/governance/proposal.ts";
import { encodeStep } from "../../../../protocol/governance/statements.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { type View, viewOf } from "../../../../protocol/ordering/view.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import type { Parties } from "../../../../server/service/parties.ts";
import { SEARCH_MS_MAX, SEED, searched } from "../../../support/soak.ts";
import { crypto, Reconfigured } from "../../protocol/view-fixture.ts";
import { CLUSTER, request } from "../../service/fixtures.ts";
import {
  adding,
  administratorOf,
  grantOf,
  id,
  LONER,
  offer,
  only,
  outcome,
  PARTIES,
  resultsIn,
  rule,
  Shared,
  successor,
} from "../../service/rules/fixture.ts";
import { put } from "../../service/store/fixture.ts";
import { reviewed } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

const CLIENTS = ["bob", "dave", "bob/app", "dave/app", "bob/idle", LONER, "spare"];
const WRITERS: Record<string, string> = {
  "names/elm": "bob",
  "names/oak": "bob/app",
  "names/ash": "dave/app",
  "names/yew": LONER,
  "log/1": "bob",
  "fees/1": "bob",
  "bob/contact": "bob",
};
const KEYS = Object.keys(WRITERS);
const RULED = ["names/", "log/", "fees/", "bob/"];
const GENESIS = viewOf(crypto, {
  ...new Reconfigured().genesis,
  cluster: CLUSTER,
  administrators: PARTIES.map(administratorOf).sort(Buffer.compare),
});

// ---- proposals

const party = fc.constantFrom("bob", "dave", "erin");
const name = fc.oneof(
  party,
  party.map((each) => `${each}/x`),
);
const client = fc.constantFrom(...CLIENTS);
const key = fc.constantFrom(...KEYS);
const putting = (text: string, value: string): JointOperation => ({
  type: "put",
  key: bytesOf(text),
  value: bytesOf(value),
});
const reserved = (kind: string, rest: fc.Arbitrary<string>) => rest.map((each) => `.quorate/${kind}/${each}`);
const ruleKey = reserved("rule", fc.constantFrom(...RULED));
const operation = fc.oneof(
  fc.tuple(reserved("offer", fc.constantFrom(...KEYS.slice(0, 4))), party).map((each) => putting(...each)),
  fc.constantFrom<JointOperation>(
    { type: "delete", key: bytesOf(".quorate/rule/names/") },
    putting(".quorate/rule/names/", "owned shared"),
  ),
  fc
    .tuple(ruleKey, fc.constantFrom("owned", "owned shared", "append", "joint", "joint shared"))
    .map((each) => putting(...each)),
  fc.tuple(fc.oneof(key, reserved("successor", party)), party).map((each) => putting(...each)),
  fc
    .oneof(key, ruleKey, ruleKey, reserved("successor", party))
    .map((each): JointOperation => ({ type: "delete", key: bytesOf(each) })),
  fc
    .constantFrom(".", ".quorate/rule/n", ".quorate/s", "names/")
    .map(
      (from): JointOperation => ({ type: "deleteRange", from: bytesOf(from), to: bytesOf(prefixEnd(from) as string) }),
    ),
);

/** A change of the administrators depends on the view before it. Alice stays, because her key signs. */
type Draft = Step | { readonly administrators: readonly string[] };

const draft = fc.oneof<fc.Arbitrary<Draft>[]>(
  fc
    .tuple(client, fc.constantFrom("", "names/", "bob/", "x/"), fc.option(name, { freq: 2 }))
    .map(([label, prefix, given]) => {
      const grant = encodeGrant(grantOf(label, only(prefix)));
      return { type: "grant", body: given ? encodeNamedGrant(grant, given) : grant };
    }),
  fc
    .oneof(
      client.map((label) => bytesOf(id(label))),
      party.map((each) => encodePartyRevocation({ party: each, except: null })),
    )
    .map((body) => ({ type: "revoke", body })),
  fc
    .tuple(
      fc.oneof(
        client.map((label) => bytesOf(id(label))),
        party.map(administratorOf),
      ),
      fc.option(name),
    )
    .map(([named, given]) => encodeStep("name", { key: named, name: given ?? "" })),
  ...[1, 1, 2].map((length) =>
    fc
      .array(operation, { minLength: length, maxLength: length })
      .map((operations) => encodeStep("apply", { type: "txn", conditions: [], operations })),
  ),
  fc.subarray(["bob", "dave", "erin"]).map((administrators) => ({ administrators })),
);

function stepsOf(drafts: readonly Draft[], first: View): Step[] {
  let view = first;
  return drafts.flatMap((each) => {
    if ("type" in each) return [each];
    const keys = ["alice", ...each.administrators].map(administratorOf).sort(Buffer.compare);
    if (String(keys) === String(view.administrators)) return [];
    const [change, expected] = [{ type: "administrators", keys, threshold: 1 } as const, view.digest];
    view = planOf(crypto, view, change).next;
    return [encodeStep("reconfigure", { expected, resulting: view.digest, change })];
  });
}

// ---- what clients can do

function populated(): Shared {
  const cluster = new Shared({}, { view: GENESIS });
  for (const each of ["bob", "dave"]) cluster.run(each, adding(each, `${each}/app`, only("names/")));
  // An added client that has lost its name keeps its grant.
  cluster.run("bob", adding("bob", "bob/idle", only("bob/")));
  cluster.name(id("bob/idle"), "");
  for (const [text, writer] of Object.entries(WRITERS)) cluster.run(writer, put(text, ""));
  // Before there is a rule, anyone can write an offer for any key.
  cluster.run(LONER, put(offer("names/elm"), "dave"));
  cluster.apply({ ...rule("names/", "owned shared"), ...rule("log/", "append shared"), ...rule("fees/", "joint") });
  cluster.apply({ ...successor("erin", "dave"), [offer("fees/1")]: "dave" });
  cluster.grant("bob", only("bob/"));
  cluster.grant("dave", only("fees/", "log/", "names/"));
  return cluster;
}

const copy = new Shared({}, { view: GENESIS });

function writableKeys(cluster: Shared, label: string): string[] {
  cluster.write();
  copy.store.clear();
  for (const [entry, value] of cluster.store) copy.store.set(entry, value);
  copy.executor = cluster.executor;
  copy.restart();
  const commands = KEYS.map((text) => encodeStoreCommand(put(text, "new")));
  const results = resultsIn(copy.one(request({ client: id(label), session: cluster.nowMs * 1_000 + 999, commands })));
  expect(results).toHaveLength(KEYS.length);
  return KEYS.filter((_, at) => results[at]?.code === undefined);
}

function observe(cluster: Shared) {
  const { rules } = cluster.executor.governed;
  const { history } = cluster.executor;
  const parties = cluster.executor.governed.parties as Parties;
  const clients = CLIENTS.map((label) => {
    const rights = parties.rightsOf(id(label), cluster.nowMs);
    const isMain = parties.partyLedBy({ client: id(label), timestampMs: cluster.nowMs }) !== null;
    const keys = rights ? writableKeys(cluster, label) : [];
    return { label, rights, party: rights && parties.partyOf(id(label)), isMain, keys };
  });
  const kinds = new Map(rules?.rules.map(({ prefix, kind }) => [latin1(prefix), kind]));
  return { clients, kinds, present: KEYS.filter((text) => history?.authorOf?.(text)) };
}

type Observed = ReturnType<typeof observe>;

const RESTRICTIONS = {
  none: "any client with write rights",
  owned: "only a key's owner",
  append: "clients may only create",
};

function hiddenGains(before: Observed, now: Observed, effects: readonly Finding[]): string[] {
  const says = (code: string, ...parts: (string | RegExp)[]) =>
    effects.some(
      (effect) =>
        effect.code === code &&
        parts.every((part) => (typeof part === "string" ? effect.text.includes(part) : part.test(effect.text))),
    );
  const covering = (text: string) => `(every key|${[...text, ""].map((_, at) => `"${text.slice(0, at)}"`).join("|")})`;
  return now.clients.flatMap(({ label, rights, party: acting, isMain, keys }, at) => {
    const was = before.clients[at] as Observed["clients"][number];
    const gains = (...parts: (string | RegExp)[]) => says("RIGHTS_GAINED", hex(id(label)).slice(0, 8), ...parts);
    const had = (right: "read" | "write", text: string) =>
      was.rights?.[right].some((prefix) => text.startsWith(prefix));
    const gainsRight = (right: string, text: string) => new RegExp(`${right} [^;]*${covering(text)}`);
    const isKeyShown = (text: string) => {
      const prefix = RULED.find((each) => text.startsWith(each)) as string;
      const [earlier = "none", kind = "none"] = [before.kinds.get(prefix), now.kinds.get(prefix)];
      const under = `under "${prefix}"`;
      const isOpened = kind !== earlier && says("RULE", `${under}, ${RESTRICTIONS[kind as keyof typeof RESTRICTIONS]}`);
      if (kind === "none") return earlier === "none" || isOpened;
      if (!now.present.includes(text))
        return (
          !before.present.includes(text) ||
          isOpened ||
          says("OWNER", "any party may create", new RegExp(covering(text)))
        );
      const isHanded =
        says("OWNER", under, new RegExp(`to ${acting}$`)) ||
        says("OFFER", `${acting} may take "${text}"`) ||
        says("OFFER", under, "begin to count");
      const wasOwn = earlier === "owned" && WRITERS[text]?.split("/")[0] === acting;
      return isHanded || wasOwn;
    };
    return [
      ...(["read", "write"] as const).flatMap((right) =>
        (rights?.[right] ?? [])
          .filter(
            (prefix) => !had(right, prefix) && !gains(gainsRight(right, prefix)) && !gains("may regain the rights"),
          )
          .map((prefix) => `${right} "${prefix}"`),
      ),
      ...(acting && acting !== was.party && !gains(`act for ${acting}`) ? [`act for ${acting}`] : []),
      ...(isMain && !(was.isMain && acting === was.party) && !gains(`the clients of ${acting}`)
        ? [`lead ${acting}`]
        : []),
      ...keys.filter((text) => !was.keys.includes(text) && !isKeyShown(text)).map((text) => `overwrite ${text}`),
    ].map((gain) => `${label} can ${gain}`);
  });
}

/** Moving keys also moves their usage, whether or not a rule gives them an owner. */
function hiddenMoves(
  before: Shared["executor"]["governed"]["names"]["all"],
  cluster: Shared,
  effects: readonly Finding[],
): string[] {
  const { history } = cluster.executor;
  const parties = cluster.executor.governed.parties as Parties;
  return CLIENTS.flatMap((label) => {
    const [was, now] = [before.get(id(label))?.split("/")[0], parties.partyOf(id(label))];
    const isShown = effects.some(
      ({ code, text }) =>
        code === "USAGE_MOVED" && text.includes(hex(id(label)).slice(0, 8)) && text.endsWith(`to ${now}`),
    );
    // A former party's keys may have counted for its successor already.
    const counted = was !== undefined && !PARTIES.some((each) => each === was);
    return now && now !== was && history?.keysOf?.(id(label)) && !isShown && !counted
      ? [`the keys of ${label} count for ${now}`]
      : [];
  });
}

it(
  "a review shows every gain of a right or a key, whichever steps are executed",
  async () => {
    const sent = fc.shuffledSubarray([0, 1, 2, 3, 4], { minLength: 3 });
    const gains = { rights: 0, keys: 0 };
    const property = fc.asyncProperty(fc.array(draft, { minLength: 2, maxLength: 5 }), sent, async (drafts, order) => {
      const cluster = populated();
      const sources = readsOf(cluster);
      const { reads, chain } = sources;
      const steps = stepsOf(drafts, chain.newest);
      if (steps.length === 0) return;
      const context = { level: cluster.executor.level, names: await reads.names() };
      const present = await readPresent(sources, { ...context, steps }, {});
      const { effects = [], refusals } = reviewed(steps, { ...context, chain, present });
      if (refusals.length > 0) return;
      const [before, names] = [observe(cluster), new Map(cluster.executor.governed.names.all)];
      for (const at of order.filter((each) => each < steps.length)) {
        const statement = { ...(steps[at] as Step), number: 1_000 + at, notAfterMs: cluster.nowMs + 1_000 };
        if (outcome(cluster.submit(cluster.requestOf(statement))) !== "executed") continue;
        const now = observe(cluster);
        const hidden = [...hiddenGains(before, now, effects), ...hiddenMoves(names, cluster, effects)];
        expect(hidden, effects.map(({ text }) => text).join("\n")).toEqual([]);
        const unexplained = hiddenGains(before, now, []);
        gains[unexplained.some((text) => text.includes("overwrite")) ? "keys" : "rights"] += Math.min(
          1,
          unexplained.length,
        );
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: searched(3_000, 200), endOnFailure: true });
    expect(Math.min(gains.rights, gains.keys), "stages with each kind of gain").toBeGreaterThan(20);
  },
  SEARCH_MS_MAX,
);
