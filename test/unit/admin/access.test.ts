/** How the removal of a party is proposed and reviewed (protocol section 11, "Removing a party"). */
import { expect, it } from "vitest";
import type { Review } from "../../../admin/review/review.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { joiningParty, proposalOf, reviewed, steps } from "./named-parties.ts";

const replace = { type: "replaceParty", name: "dave", party: joiningParty("erin") } as const;
const grant = { type: "grant", keys: publicKeysBytes(newIdentity(crypto)), read: [""], name: "dave/app" } as const;
const warned = ({ warnings }: Review): string =>
  warnings.flatMap(({ code, text }) => (code === "PARTY_ACCESS" ? [text] : [])).join("\n");
const pending = (list: Step[]) => [{ id: "a".repeat(64), proposal: proposalOf(list), approvers: [] }];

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
  "the review refuses a proposal to %s below protocol level 7, and gives no access warning at level 7",
  (_, change) => {
    expect(reviewed(steps(change), { level: 6 }).refusals[0]?.code).toBe("LEVEL");
    expect(warned(reviewed(steps(change)))).toBe("");
  },
);

it("a proposal's review warns if it removes a party without revoking that party's clients", () => {
  const listed = steps(replace, { level: 6 });
  expect(warned(reviewed(listed, { level: 6 }))).toMatch(/^dave is leaving, but .*kv view upgrade/);
  expect(warned(reviewed(listed))).toMatch(/^dave is leaving, but .*afterwards$/m);
});

it("a proposal's review warns if a granted client could outlive its party because the step naming it can be skipped", () => {
  expect(warned(reviewed(steps(grant, { level: 6 })))).toContain("is removed if the step that names it is skipped");
});

it("a proposal's review warns if a party's removal and a grant to one of its clients are pending together", () => {
  for (const level of [6, 7]) {
    const review = reviewed(steps(replace, { level }), { level, pending: pending(steps(grant, { level })) });
    expect(warned(review)).toContain("aaaaaaaaaaaa grants rights to a client of dave");
  }
  expect(warned(reviewed(steps(grant), { pending: pending(steps(replace)) }))).toContain("removes that party");
});
