/** What an approver sees and refuses if the proposer is dishonest (protocol section 11, "What an approver sees"). */

import { describe, expect, it } from "vitest";
import { describeStatement, descriptionLines } from "../../../admin/review/describe.ts";
import { type Finding, requireApprovable, reviewLines } from "../../../admin/review/review.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import type { Proposal, Step } from "../../../protocol/governance/proposal.ts";
import { changedView, nextView } from "../../../protocol/membership/next-view.ts";
import {
  type Change,
  decodeReconfiguration,
  encodeInvitation,
  encodeReconfiguration,
  withReady,
} from "../../../protocol/membership/reconfiguration.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  encodeUpgrade,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { encodeClientEncryption, encodeRetention } from "../../../protocol/ordering/settings.ts";
import type { Member, View } from "../../../protocol/ordering/view.ts";
import { renderProposal } from "../apps/console/proposal-page.ts";
import { addressOf, crypto } from "../protocol/view-fixture.ts";
import {
  administrators,
  DAY_MS,
  joiningParty,
  NOW_MS,
  names,
  proposalOf,
  reviewed,
  steps,
  view,
  world,
} from "./named-parties.ts";

const codes = (findings: readonly Finding[]): string[] => findings.map(({ code }) => code);
const refusalsOf = (...given: Parameters<typeof reviewed>): string[] => codes(reviewed(...given).refusals);
const keys = publicKeysBytes(newIdentity(crypto));
const stranger = newIdentity(crypto);
const limit = steps({ type: "limitClients", maxClients: 9 });
const grant = steps({ type: "grant", keys, read: ["a/"] });
const member = world.newMember(4);
const join = steps({ type: "add", member, name: "erin" });
const naming = (key: Uint8Array, name: string): Step[] => steps({ type: "name", names: [{ key: hex(key), name }] });

function after(from: View, { body }: Step): View {
  const made = changedView(crypto, from, { change: decodeReconfiguration(body).change, instance: 0 });
  if ("refused" in made) throw new Error(made.refused);
  return made.view;
}

function signedWithReady(change: Change): Step {
  const made = changedView(crypto, view, { change, instance: 50 }) as { view: View };
  return {
    type: "reconfigure",
    body: encodeReconfiguration({ expected: view.digest, resulting: made.view.digest, change }),
  };
}

describe("the review text of a proposal", () => {
  const every: Step[] = [
    ...steps({ type: "replaceParty", name: "dave", party: joiningParty("erin") }).slice(0, 4),
    ...join.slice(1, 2),
    signedWithReady(world.adding(view, 5)),
    ...steps({ type: "rotateKey", id: 1, ...stranger }).slice(0, 1),
    ...steps({ type: "setAddress", id: 1, address: addressOf(9) }),
    ...steps({ type: "setF", f: 0 }),
    ...steps({ type: "administrators", keys: [stranger.signKey, ...administrators] }),
    ...steps({ type: "grant", keys, read: ["a", "b"], write: ["c"], expiresMs: NOW_MS }),
    ...steps({ type: "revoke", id: "7".repeat(64) }),
    ...limit,
    ...steps({ type: "limitHistory", limits: { seconds: 600, changes: 20_000, bytes: 2 ** 30 } }),
    { type: "encryption", body: encodeClientEncryption(true) },
    ...steps({ type: "upgrade" }, { level: 5 }),
  ];

  it("changes if any byte of any signed step changes", () => {
    const context = { crypto, chain: ViewChain.of(view), names };
    const textOf = (step: Step): string => descriptionLines(describeStatement(context, step)).join("\n");
    for (const step of every) {
      const texts = [...step.body.keys()].map((at) =>
        textOf({ ...step, body: step.body.map((byte, index) => byte ^ Number(index === at)) }),
      );
      expect(new Set([textOf(step), ...texts]).size, textOf(step)).toBe(step.body.length + 1);
    }
  });

  it("shows every signed field, and takes its title from the steps, not from the proposer's note", () => {
    const proposal = proposalOf(grant, { note: "revoke client 1234" });
    const others: Partial<Proposal>[] = [{}, { number: proposal.number + 1 }, { notAfterMs: NOW_MS }, { note: "" }];
    const texts = others.map((other) =>
      reviewLines(reviewed({ ...proposal, ...other }))
        .slice(1)
        .join("\n"),
    );
    expect(new Set(texts).size).toBe(others.length);
    expect(reviewed(proposal).title).toMatch(/^grant rights to client \w{8}$/);
  });

  it("escapes notes and prefixes so that they cannot fake lines, keywords or look-alike letters", () => {
    const read = ['a"\n  write:   nothing', "every key", "\u0430lice/", "x\u200b", new Uint8Array([0xff, 0x1b])];
    const note = "ok\r\u001b[2K\u202estep 9: nothing\u2028";
    const lines = reviewLines(reviewed(proposalOf(steps({ type: "grant", keys, read, write: [""] }), { note })));
    expect(lines.join("")).toMatch(/^[ -~\u0430]+$/);
    expect(lines.filter((line) => /^ {2}(read|write):/.test(line)).map((line) => line.slice(11))).toEqual([
      '"a\\"\\u{a}\\u{20}\\u{20}write:\\u{20}\\u{20}\\u{20}nothing"',
      '"every key"',
      '"x\\u{200b}" (hex 78e2808b)',
      '"\u0430lice/" (hex d0b06c6963652f)',
      "hex ff1b",
      "every key",
    ]);
  });

  it("does not take its title from a harmless first step", () => {
    const takeOver = steps({ type: "administrators", keys: [stranger.signKey], threshold: 1 });
    expect(reviewed([...limit, ...grant, ...takeOver]).title).toBe("(non-standard steps)");
  });
});

describe("the review of a proposal", () => {
  it("accepts correctly built proposals, and does not let --force override a refusal", () => {
    for (const list of [limit, grant, join]) expect(reviewed(list)).toMatchObject({ refusals: [], risks: [] });
    expect(() => requireApprovable(reviewed(join.slice(0, 1)), { force: true })).toThrow("this cannot be approved");
  });

  it("refuses a proposal whose number, a timestamp, is more than 10 minutes in the future", () => {
    const ahead = (minutes: number) => refusalsOf(proposalOf(limit, { number: (NOW_MS + minutes * 60_000) * 1_000 }));
    expect([ahead(10), ahead(11)]).toEqual([[], ["NUMBER_AHEAD"]]);
  });

  it("refuses a proposal that has expired or is valid for more than 30 days", () => {
    const valid = (ms: number) => refusalsOf(proposalOf(limit, { notAfterMs: NOW_MS + ms }));
    expect([valid(30 * DAY_MS), valid(30 * DAY_MS + 1), valid(-1)]).toEqual([[], ["VALIDITY"], ["EXPIRED"]]);
  });

  it.each<[string, Step]>([
    ["a step that cannot be decoded", { type: "grant", body: utf8("x") }],
    ["a step that changes nothing", { type: "list", body: new Uint8Array(0) }],
    [
      "an upgrade to a protocol level that this release does not know",
      { type: "upgrade", body: encodeUpgrade(LEVEL_NEWEST + 1) },
    ],
    [
      "a history retention below the minimum",
      { type: "history", body: encodeRetention({ seconds: 0, changes: 0, bytes: 0 }) },
    ],
    [
      "a grant to a weak public key",
      { type: "grant", body: (grant[0] as Step).body.map((byte, at) => (at < 32 ? Number(at === 0) : byte)) },
    ],
  ])("refuses %s", (_, step) => {
    expect(refusalsOf([...limit, step])).toEqual(["STEP_INVALID"]);
  });

  it("refuses a join whose invitation step has another id, address or key than the joining replica", () => {
    const inviting = (other: Member, during: string | null = view.digest): string[] =>
      refusalsOf([{ type: "invite", body: encodeInvitation(other, during) }, ...join]);
    expect(inviting(member)).toEqual([]);
    for (const other of [
      { id: 5 },
      { host: "127.0.0.2" },
      { signKey: stranger.signKey },
      { boxKey: stranger.boxKey },
    ]) {
      expect(inviting({ ...member, ...other })).toEqual(["INVITATION"]);
    }
    expect(inviting(member, null)).toEqual(["INVITATION"]);
    expect(refusalsOf([...limit, ...join.slice(0, 1)])).toEqual(["INVITATION"]);
  });

  it("refuses a membership change whose digest of the old or new view differs from the computed one", () => {
    const [step] = steps({ type: "setF", f: 0 }) as [Step];
    const forged = (part: object): Step[] => [
      { ...step, body: encodeReconfiguration({ ...decodeReconfiguration(step.body), ...part }) },
    ];
    const other = after(view, join[1] as Step).digest;
    expect(refusalsOf(forged({ resulting: other }))).toEqual(["STEP_INVALID"]);
    expect(refusalsOf(forged({ expected: other }))).toEqual(["STEP_INVALID"]);
  });

  it("refuses two membership changes from the same view, since the submitter could choose between them", () => {
    expect(refusalsOf([...steps({ type: "setF", f: 0 }), ...join])).toEqual(["OTHER_VIEW"]);
  });

  it("refuses a membership change based on a past view, unless it is the change that ended that view", () => {
    const { link } = world.step(view, () => ({ type: "setF", f: 0 }), 100);
    const chain = ViewChain.of(view).extended(crypto, link) as ViewChain;
    expect(refusalsOf(steps({ type: "setF", f: 0 }), { chain })).toEqual([]);
    expect(refusalsOf(join, { chain })).toEqual(["OTHER_VIEW"]);
  });

  it("accepts only an upgrade or a quota below the level of the last release, and no upgrade that skips a level", () => {
    const [upgrade, quota] = [
      steps({ type: "upgrade" }, { level: 7 }),
      steps({ type: "quota", party: "bob", bytes: 1 }),
    ];
    expect([join, [...upgrade, ...join], upgrade, quota].map((list) => refusalsOf(list, { level: 7 }))).toEqual([
      ["LEVEL"],
      ["LEVEL"],
      [],
      [],
    ]);
    expect(refusalsOf(join, { level: 11 })).toEqual([]);
    expect(refusalsOf(steps({ type: "upgrade" }, { level: 5 }), { level: 4 })).toEqual(["LEVEL"]);
  });

  it("refuses a change of members that includes a READY, which would be stale before the last signature", () => {
    expect(refusalsOf([decodeSignedStatement(world.command(view, world.adding(view, 6)))])).toContain("READY_AGE");
  });

  it("the submitter cannot substitute other keys or another address for the new replica", () => {
    const signers = world.administrators
      .slice(0, 3)
      .map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
    const approved = signStatement(view.cluster, { ...(join[1] as Step), number: 1, notAfterMs: 2_000 }, signers);
    const sent = (joiner: Member, body: Uint8Array, identity = world.identities.get(4) ?? stranger) => {
      const command = encodeSignedStatement(withReady({ ...approved, body }, world.ready(view, joiner, { identity })));
      const batch = encodeBatch({
        instance: 100,
        timestampMs: 1_000,
        attaches: true,
        requests: [world.request(command)],
      });
      return nextView(crypto, view, decodeBatch(crypto, batch));
    };
    expect(sent(member, approved.body)).toMatchObject({ view: { n: 5 } });
    const { signKey, boxKey } = stranger;
    const others = [
      [{ ...member, signKey, boxKey }, stranger],
      [{ ...member, host: "127.0.0.2" }, undefined],
    ] as const;
    for (const [other, identity] of others) {
      const own = (steps({ type: "add", member: other })[1] as Step).body;
      expect(sent(other, own, identity)).toEqual({ refused: "ADMINISTRATORS" });
      expect(sent(other, approved.body, identity)).toEqual({ refused: "READY_SIGNATURE" });
    }
  });
});

describe("the review of a proposal that concentrates power in one party", () => {
  const second = steps({ type: "administrators", keys: [...administrators, stranger.signKey] });

  it("requires --force if a party gets a second administrator key or replica", () => {
    for (const list of [
      [...naming(stranger.signKey, "dave/spare"), ...second],
      steps({ type: "add", member, name: "dave" }),
      naming(administrators[0] as Uint8Array, "dave"),
    ]) {
      expect(codes(reviewed(list).risks)).toEqual(["PARTY_POWER"]);
      expect(() => requireApprovable(reviewed(list))).toThrow(/^dave would have 2 .*--force$/);
      requireApprovable(reviewed(list), { force: true });
    }
  });

  it("reports a risk if an administrator key has no party name or loses it", () => {
    expect(codes(reviewed(second).risks)).toEqual(["UNNAMED_KEY"]);
    expect(codes(reviewed(naming(administrators[3] as Uint8Array, "")).risks)).toEqual(["UNNAMED_KEY"]);
  });

  it("reports a risk even if a later step, which the submitter could omit, removes the extra key", () => {
    const back = steps({ type: "administrators", keys: administrators }, { view: after(view, second[0] as Step) });
    const review = reviewed([...naming(stranger.signKey, "dave"), ...second, ...back]);
    expect(review.parties.map(({ administrators: count }) => count)).toEqual([1, 1, 1, 1]);
    expect(codes(review.risks)).toEqual(["NON_STANDARD"]);
  });

  it("cannot detect a party that joins under a second name, so it shows the new keys in full", () => {
    const party = joiningParty("not-dave");
    const review = reviewed(steps({ type: "addParty", party }));
    expect([review.risks, codes(review.warnings)]).toEqual([[], ["NEW_KEYS"]]);
    expect(reviewLines(review).join("\n")).toContain(party.file.keys.admin.signKey);
  });

  it("reports no risk for power that a party already had", () => {
    const one = new Map([...names.keys()].map((key) => [key, "owner"]));
    for (const present of [one, new Map()]) expect(reviewed(grant, { names: present }).risks).toEqual([]);
  });
});

describe("the review of a proposal while others are pending", () => {
  const pendingOf = (list: Step[], offset: number, approvals = 1) => {
    const proposal = proposalOf(list, { number: NOW_MS * 1_000 + offset });
    return [{ id: reviewed(proposal).id, proposal, approvers: administrators.slice(0, approvals) }];
  };
  const told = (...given: Parameters<typeof reviewed>) =>
    codes([...reviewed(...given).risks, ...reviewed(...given).warnings]);

  it("warns of those that it would void: with the same subject or view", () => {
    const pending = pendingOf(grant, -5);
    expect(reviewed(grant, { pending }).warnings).toEqual([
      { code: "VOIDS", text: expect.stringContaining(pending[0]?.id.slice(0, 12) as string) },
    ]);
    expect(told(limit, { pending })).toEqual([]);
    expect(told(steps({ type: "setAddress", id: 1, address: addressOf(9) }), { pending: pendingOf(join, 5) })).toEqual([
      "VOIDS",
      "STILL_COMPLETABLE",
    ]);
    expect(told(grant, { pending: pendingOf(grant, 0) })).toEqual([]);
  });

  it("does not claim to void one that begins with the same change of the view", () => {
    const party = joiningParty("erin");
    const whole = steps({ type: "addParty", party });
    const replicaOnly = whole.slice(0, whole.findIndex(({ type }) => type === "reconfigure") + 1);
    const warnings = told(replicaOnly, { pending: pendingOf(whole, 5) });
    expect([warnings.includes("SAME_CHANGE"), warnings.includes("VOIDS")]).toEqual([true, false]);
  });

  it("lets the console offer to approve a partly executed one that lacks approvals, and otherwise to finish it", () => {
    const page = (needed: number) => renderProposal(reviewed(grant), { state: "partly-done", needed });
    expect(page(3)).toMatch(/Partly executed: 0 of 3 approvals.*proposal approve/s);
    expect(page(0)).toMatch(/proposal finish/);
  });

  it("warns of a pending grant that could undo this revocation", () => {
    const revoke = steps({ type: "revoke", id: reviewed(grant).steps[0]?.fields[0]?.value as string });
    expect(told(revoke, { pending: pendingOf(grant, 5) })).toEqual(["UNDONE_BY"]);
  });

  it("finds a risk if a lower approval threshold would complete another proposal, or is too low", () => {
    const lower = (threshold: number) => steps({ type: "administrators", keys: administrators, threshold });
    expect(told(lower(2), { pending: pendingOf(grant, -5, 1) })).toEqual([]);
    expect(told(lower(2), { pending: pendingOf(grant, -5, 2) })).toEqual(["COMPLETES"]);
    expect(told(lower(1))).toEqual(["SOLE_CONTROL", "LOW_THRESHOLD"]);
  });
});
