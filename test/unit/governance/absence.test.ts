/** Warnings about unavailable members before a view change. */
import { describe, expect, test } from "vitest";
import { Survey } from "../../../admin/ballots/survey.ts";
import { explainStop, missingQuorum } from "../../../admin/members/serving.ts";
import { absenceWarnings } from "../../../admin/reads/absence.ts";
import { planOf, reconfigurationsIn } from "../../../admin/review/plan.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { withheldLines } from "../../../cli/proposal/text.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { faultsTolerated, type Member, viewOf } from "../../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../../protocol/status.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { answering, DOWN, type Liar, Parties, WAIT } from "./parties.ts";

const DIGEST = "ab".repeat(32);
const STATUS = { cluster: DIGEST, view: 0, regency: 0, leader: 0, decided: 0, executed: 0, revision: "0" };
const statusOf = (replica: number, fields: object = {}): ReportedStatus => ({
  replica,
  ...STATUS,
  historyDigest: DIGEST,
  level: 12,
  levelNewest: 12,
  ...fields,
});
const reporting =
  (fields: object): Liar =>
  async () =>
    answering(utf8(JSON.stringify(statusOf(3, fields))));

/** Returns the first warning. Replica 3 behaves like `third`, and only `hosts` are reachable. */
async function warning(change: (parties: Parties) => ProposedChange, third: Liar | null, hosts = ["127.0.0.1"]) {
  const parties = new Parties();
  if (third) parties.liars.set(3, third);
  const parts = parties.client();
  const ask: typeof parts.members.ask = (member, request) =>
    hosts.includes(member.host) ? parts.members.ask(member, request) : DOWN(request, () => Promise.reject());
  const changes = reconfigurationsIn(parties.steps(change(parties)));
  const [found] = await absenceWarnings({ ...parts, members: { ask } }, changes);
  return found ? `${found.code}: ${found.text}` : "";
}

const moving = (id: number, to: Partial<Member>) => (parties: Parties) =>
  ({ type: "setAddress", id, address: { ...(parties.view.members[id] as Member), ...to } }) as const;
const replacing = (id: number) => (parties: Parties) =>
  ({ type: "replace", id, member: parties.keys.newMember(4) }) as const;
const withoutFaults = () => ({ type: "setF", f: 0 }) as const;

describe("warnings about a membership change while one replica is unavailable", () => {
  test("say that a wrong new address for another member would stop the cluster, and name both members", async () => {
    expect(await warning(moving(2, { host: "elsewhere" }), DOWN)).toMatch(
      /^STOPS_CLUSTER: .*cluster unless the new address works: .*replica 2 \(no answer at its new address elsewhere:.*replica 3 \(no answer.*kv view set-addresses 2=127\.0\.0\.1,\d+,\d+,\d+ --sign-only FILE$/,
    );
    expect(await warning(moving(2, { peerPort: 9 }), DOWN)).toMatch(/^STOPS_CLUSTER: .*new peer port 9/);
  });

  test("count a member as available if it responds at its new address", async () => {
    expect(await warning(moving(2, { host: "alias" }), DOWN, ["127.0.0.1", "alias"])).toBe(
      "ABSENT_MEMBERS: absent: replica 3 (no answer in time); afterwards no other replica may stop",
    );
  });

  test.each([
    ["is down", DOWN],
    ["has a full disk", reporting({ state: "disk full", votes: false })],
    ["has lost its journal", reporting({ state: "catching up", votes: false, forgotten: true })],
    ["does not know that it has joined", reporting({ state: "following", votes: true })],
    ["is partitioned", reporting({ peers: [0, 1, 2].map((replica) => ({ replica, connected: false })) })],
  ])("say that setting f = 0 would block the next leader change if that replica %s", async (_, third) => {
    expect(await warning(withoutFaults, third)).toMatch(/^STOPS_CLUSTER: .* at the next leader change.*replica 3 /);
  });

  test.each([
    ["is down", true, DOWN],
    ["refuses the key", true, async () => ({ problem: "refuses", cause: "refused" }) as const],
    ["has lost its journal", true, reporting({ state: "disk full", votes: false, forgotten: true })],
    ["only has a full disk", false, reporting({ state: "disk full", votes: false, forgotten: false })],
  ])("say whether the stop may be permanent if that replica %s: %s", async (_, strands, third) => {
    const parties = new Parties();
    parties.liars.set(3, third);
    const found = await absenceWarnings(parties.client(), reconfigurationsIn(parties.steps(withoutFaults())));
    expect(found.map(({ code }) => code)).toEqual(["STOPS_CLUSTER", ...(strands ? ["STRANDS_CLUSTER"] : [])]);
  });

  test.each([
    ["has lost the new key", { nextKey: null }, "STRANDS_CLUSTER"],
    ["has prepared another key", { nextKey: DIGEST }, "STRANDS_CLUSTER"],
    ["still has the new key", {}, "ABSENT_MEMBERS"],
    ["already uses the new key", { nextKey: null, view: 1 }, "ABSENT_MEMBERS"],
    ["runs 0.5.0", { nextKey: undefined }, "ABSENT_MEMBERS"],
  ])("judge the rotation of another member that %s", async (_, fields, code) => {
    const parties = new Parties();
    const change = parties.keys.rotating(parties.view, 2);
    parties.liars.set(2, reporting({ nextKey: "signKey" in change && hex(change.signKey), ...fields }));
    parties.liars.set(3, DOWN);
    const found = await absenceWarnings(parties.client(), [{ expected: parties.view.digest, change }]);
    expect(found.at(-1)?.code).toBe(code);
  });

  test("say that a proposal names a lost key, although kv would wait for its READY", async () => {
    const rotating = (parties: Parties) => parties.keys.rotating(parties.view, 3) as ProposedChange;
    expect(await warning(rotating, reporting({ nextKey: null }))).toMatch(/^NEXT_KEY_LOST: .*withheld approval/);
  });

  test("are omitted if that replica itself is being replaced, or if it is running after all", async () => {
    expect(await warning(replacing(3), DOWN)).toBe("");
    expect(await warning(replacing(2), DOWN)).toMatch(/^ABSENT_MEMBERS/);
    expect(await warning(moving(2, { host: "elsewhere" }), null)).toBe("");
    expect(await warning(withoutFaults, reporting({ state: "voting", votes: false }))).toBe("");
  });

  test("cover an intermediate view that would stop the cluster, both at review and at execution", async () => {
    const parties = new Parties();
    const { next } = planOf(crypto, parties.view, withoutFaults());
    const steps = [...parties.steps(withoutFaults()), ...parties.steps({ type: "remove", id: 3 }, next)];
    const proposal = await parties.approved(parties.proposal(steps), [0, 1, 2]);
    parties.liars.set(3, DOWN);
    const survey = await Survey.take(parties.client(), WAIT);
    await survey.look(steps, WAIT);
    const { risks } = survey.infoOf(survey.find(parties.idOf(proposal))).review;
    expect(risks.map(({ code }) => code)).toContain("STOPS_CLUSTER");
    await expect(parties.finish(proposal)).rejects.toThrow("would stop the cluster");
    expect(parties.ordered).toEqual([]);
  });
});

describe("the last check of a joiner that has sent its READY", () => {
  const following = (decided: number, others = decided + 10) => ({
    state: "catching up",
    votes: true,
    decided,
    recovery: {
      phase: "log",
      donor: null,
      sources: [],
      instance: decided,
      bytes: 0,
      bytesTotal: 0,
      bytesPerSecond: 0,
      secondsLeft: null,
      startedMs: 0,
    },
    peers: [{ connected: true, decided: others }],
  });

  test.each<[string, ((poll: number) => object) | null, object | null, string[]]>([
    ["follows the log", (poll) => following(poll), null, []],
    ["follows it after a pause", (poll) => following(poll < 4 ? 0 : poll), null, []],
    ["makes no progress", () => following(0), null, ["ABSENT_MEMBERS"]],
    ["is far behind", (poll) => following(poll, 50_000), null, ["ABSENT_MEMBERS"]],
    ["is silent", null, null, ["ABSENT_MEMBERS"]],
    ["answers only at its admin port", null, { state: "following", votes: true }, ["CLIENT_PORT_UNCHECKED"]],
    ["reports there that it cannot vote", null, { state: "disk full", votes: false }, ["ABSENT_MEMBERS"]],
  ])("judges one that %s", async (_, atClientPort, atAdminPort, codes) => {
    const parties = new Parties();
    let polls = 0;
    parties.liars.set(4, (...asked) => (atClientPort ? reporting(atClientPort(polls++)) : DOWN)(...asked));
    const anyPort = { status: async () => atAdminPort && statusOf(4, atAdminPort) };
    const changes = [{ expected: parties.view.digest, change: parties.keys.adding(parties.view, 4) }];
    const found = await absenceWarnings({ ...parties.client(), anyPort }, changes, { signed: true });
    expect(found.map(({ code }) => code)).toEqual(codes);
  });
});

test("a membership change plan reports how many replicas may stop without losing quorum or leader changes, for all n, f and modes", () => {
  const { view: four, keys } = new Parties();
  const all = Array.from({ length: 13 }, (_, id) => keys.newMember(id + 4));
  for (const mode of ["bft", "cft"] as const) {
    for (let n = 1; n < all.length; n++) {
      for (let f = 0; f <= faultsTolerated({ n, mode }); f++) {
        const view = viewOf(crypto, { ...four, mode, f, members: all.slice(0, n) });
        const { before, after, next } = planOf(crypto, view, { type: "add", member: all[n] as Member, ready: null });
        expect(n - before.mayStop).toBe(Math.max(view.quorum, view.reachable));
        expect(next.n - after.mayStop).toBe(Math.max(next.quorum, next.reachable));
      }
    }
  }
});

test.each([
  [["voting", "voting", "forgotten", "forgotten"], /lost their journals.*replica 2, 3.*kv snapshot save/],
  [["voting", "forgotten", "forgotten", "forgotten"], /lost their journals.*kv snapshot salvage/],
  [["voting", "transferring", "transferring", "transferring"], /too few members have the state.*salvage/],
  [["voting", "voting", "transferring", "forgotten"], /^null$/],
])("kv status names a stop that no restart ends, with the way out, for %j", (states, expected) => {
  const answers = states.map((state, replica) => ({
    replica,
    host: "",
    adminPort: 0,
    problem: null,
    status: statusOf(replica, { state, forgotten: state === "forgotten" }),
  }));
  expect(`${explainStop(answers, { n: 4, f: 1, mode: "bft" })}`).toMatch(expected);
});

test("kv status warns if a quorum is up but too few replicas remain for a needed leader change", () => {
  const missing = (down: readonly number[], rotation = 0): string | null => {
    const answers = [0, 1, 2, 3, 4, 5].map((replica) => {
      return {
        replica,
        host: "",
        adminPort: 0,
        problem: null,
        status: down.includes(replica) ? null : statusOf(replica),
      };
    });
    return missingQuorum(answers, { n: 6, f: 1, quorum: 4, rotation });
  };
  expect([missing([0]), missing([4, 5])]).toEqual([null, null]);
  for (const found of [missing([0, 5]), missing([4, 5], 1_000)]) expect(found).toContain("5 are needed");
});

test.each([
  [undefined, 2_000],
  [500, 2_000],
  [8_000, 8_000],
  [3_600_000, 10_000],
])("with a timeout of %s ms, a member is absent after %i ms", async (statusTimeoutMs, expectedMs) => {
  const parties = new Parties();
  const parts = parties.client();
  const waits = new Set<number>();
  const ask: typeof parts.members.ask = (member, request) => {
    waits.add(request.timeoutMs);
    return parts.members.ask(member, request);
  };
  const changes = reconfigurationsIn(parties.steps(withoutFaults()));
  await absenceWarnings({ ...parts, members: { ask }, statusTimeoutMs }, changes);
  expect([...waits]).toEqual([expectedMs]);
});

test.each<[string, (parties: Parties) => ProposedChange]>([
  ["of replica 3", (parties) => parties.keys.rotating(parties.view, 3) as ProposedChange],
  ["the new replica 4", replacing(3)],
  [
    "the new administrator key",
    ({ view, keys }) => ({ type: "administrators", keys: [...view.administrators, keys.newMember(9).signKey] }),
  ],
])("a change that replaces a proposal says how long to keep what that names: %s", async (named, change) => {
  const parties = new Parties();
  const first = await parties.approved(parties.proposal(change(parties)), [0, 1]);
  const second = await parties.approved(parties.proposal(moving(2, { host: "elsewhere" })(parties)), [0, 1, 2]);
  const found = (await parties.info(second)).review.warnings.find(({ code }) => code === "STILL_COMPLETABLE");
  const until = `until ${new Date(first.notAfterMs).toISOString()}, unless another change of the view`;
  expect(found?.text ?? "").toMatch(new RegExp(`${until}.*keep .*${named}`));
  expect(withheldLines(await parties.info(first)).join()).toContain(until);
  await parties.finish(second);
  expect(withheldLines(await parties.info(first))).toEqual([]);
});
