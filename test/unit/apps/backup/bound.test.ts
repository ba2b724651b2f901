/** The bound on acknowledged writes (safety.md, "Fresh backups"). */
import { expect, it } from "vitest";
import { acknowledgedBound, type CheckedOffer, checkedOffer } from "../../../../apps/backup/plan.ts";
import type { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { type MessageOf, WANTED_FORGOTTEN } from "../../../../protocol/ordering/messages.ts";
import { viewOfSize } from "../../archive/fixture.ts";
import { crypto } from "../../recovery/history.ts";

/** The newest view has four members, and begins at instance 41. */
const chain = { newest: viewOfSize(4), firstInstanceOf: () => 41 } as unknown as ViewChain;

function at(accepted: number, more: Partial<CheckedOffer> = {}): CheckedOffer {
  const empty = { replica: 0, isAhead: false, logFirst: 0, checkpoints: [], roots: [] };
  return { ...empty, accepted, decided: accepted - 1, proven: accepted - 1, ...more };
}

it.each<[string, CheckedOffer[], number]>([
  ["the highest claim of a quorum", [at(1), at(45), at(50)], 50],
  ["that of the quorum with the lowest claims", [at(1), at(45), at(50), at(60)], 50],
  ["at most one above what is proven", [at(45), at(50), at(1e9, { proven: 0 })], 50],
  ["at least the end of the view before, which no offer may show", [at(1), at(1), at(1)], 40],
  ["unknown without a quorum", [at(50), at(50)], Number.POSITIVE_INFINITY],
])("the bound is %s", (_, offers, bound) => {
  expect(acknowledgedBound(chain, offers)).toBe(bound);
});

it.each<[string, Partial<MessageOf<"OFFER">>, number]>([
  ["counts a member of the known view", {}, 45],
  ["does not count a member of an unknown view", { view: 1 }, Number.POSITIVE_INFINITY],
  ["does not count a member that has lost its journal", { wanted: WANTED_FORGOTTEN }, Number.POSITIVE_INFINITY],
])("the bound %s", (_, fields, bound) => {
  const nothing = { newest: null, yourWrite: null, logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  const offer = { type: "OFFER", view: 0, regency: 0, wanted: 0, decided: 0, ...nothing, ...fields } as const;
  expect(acknowledgedBound(chain, [at(45), at(45), checkedOffer(crypto, chain, 2, offer)])).toBe(bound);
});
