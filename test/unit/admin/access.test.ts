/** How the removal of a party is proposed and reviewed (protocol section 11, "Removing a party"). */
import { expect, it } from "vitest";
import type { Review } from "../../../admin/review/review.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { joiningParty, NOW_MS, proposalOf, reviewed, steps } from "./named-parties.ts";

const replace = { type: "replaceParty", name: "dave", party: joiningParty("erin") } as const;
const grant = { type: "grant", keys: publicKeysBytes(newIdentity(crypto)), read: [""], name: "dave/app" } as const;
const warned = ({ risks }: Review): string =>
  risks.flatMap(({ code, text }) => (code === "KEEPS_ACCESS" ? [text] : [])).join("\n");
const pending = (list: Step[], aheadMs = 0) => [
  { id: "a".repeat(64), proposal: proposalOf(list, { number: (NOW_MS + aheadMs) * 1_000 }), approvers: [] },
];

it("a proposal that replaces a party revokes all its clients in one step, except the new one if it replaces itself", () => {
  expect(reviewed(steps(replace)).steps[2]?.title).toBe("revoke all clients of party dave");
  const party = joiningParty("dave");
  expect(reviewed(steps({ ...replace, party })).steps[2]?.fields).toEqual([
    { label: "party", value: "dave" },
    { label: "except", value: hex(clientIdOf(crypto, party.identities.client)) },
  ]);
});

it.each([
  ["replace a party", replace],
  ["grant rights to a party's client", grant],
])(
  "the review refuses a proposal to %s below the level of the last release, and finds no risk at the newest",
  (_, change) => {
    expect(reviewed(steps(change), { level: 10 }).refusals[0]?.code).toBe("LEVEL");
    expect(warned(reviewed(steps(change)))).toBe("");
  },
);

it("it is a risk to remove a party without revoking its clients", () => {
  const list = steps({ type: "removeParty", name: "dave" }, { isOpen: true });
  expect(warned(reviewed(list))).toMatch(/^dave is leaving, but its clients keep/);
});

it("a grant whose name is only in a step that can be skipped is not standard", () => {
  const [, name] = steps(grant);
  const list = [...steps({ ...grant, name: undefined }), name as Step];
  expect(reviewed(list).risks).toMatchObject([{ code: "NON_STANDARD" }]);
});

it("it is a risk to remove a party while a grant is pending that the removal would not bar", () => {
  const removing = (other: Step[], { aheadMs = 0, level = 12 }) =>
    warned(reviewed(steps(replace), { level, pending: pending(other, aheadMs) }));
  const renewal = steps({ ...replace, party: joiningParty("dave") });
  const risk = expect.stringContaining("aaaaaaaaaaaa could give dave a client");
  expect([removing(steps(grant), {}), removing(steps(grant), { aheadMs: 1 })]).toEqual(["", risk]);
  expect([removing(renewal, {}), removing(renewal, { level: 11 })]).toEqual(["", risk]);
});

it("it is a risk to grant rights to a party whose removal is pending", () => {
  expect(warned(reviewed(steps(grant), { pending: pending(steps(replace)) }))).toContain("removes that party");
});
