/**
 * The review of a proposal file without a connection (protocol section 11, "Names offline").
 *
 * Invariants:
 * 1. A name appears only if it is proven, or signed in a step. The names in the file are claims, and are never shown.
 * 2. A claim removes no effect, key or warning. It can turn a risk into a warning.
 * 3. A seat without a proof draws a warning. A risk that only the proofs show is a warning too.
 */

import { counted, timeText } from "../../client/base/text.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { partyRevocationIn } from "../../protocol/governance/party-access.ts";
import type { Proposal } from "../../protocol/governance/proposal.ts";
import { append } from "./effects/phrases.ts";
import { type Finding, NON_STANDARD } from "./finding.ts";
import { seatKeysOf } from "./parties.ts";
import { type Review, type ReviewContext, reviewOf } from "./review.ts";
import { type Shape, shapeOf } from "./standard.ts";

export interface ProvenName {
  readonly name: string;
  /** The date of the statement, in milliseconds since 1970; null for the charter. */
  readonly signedMs: number | null;
}

export interface OfflineContext extends Pick<ReviewContext, "crypto" | "chain" | "nowMs" | "chartered"> {
  readonly proven: ReadonlyMap<string, ProvenName>;
  /** The names in the file, which its carrier can edit. */
  readonly claimed: ReadonlyMap<string, string>;
}

const KEYS_LISTED_MAX = 4;

/** Replaces the texts that would repeat a claim. */
const CLAIMED_RISKS: Readonly<Record<string, string>> = {
  PARTY_POWER: "by the file's unverified names, a party would have several administrators' keys, or too many replicas",
  [NON_STANDARD.code]: `by the file's unverified names, ${NON_STANDARD.text}`,
};

export function offlineReviewOf(proposal: Proposal, { proven, claimed, ...known }: OfflineContext): Review {
  const names = new Map([...proven].map(([key, { name }]) => [key, name]));
  const context = { ...known, level: null, pending: [], pendingUnread: true, namesUnverified: true };
  const seats = seatKeysOf(known.chain.newest);
  const namesUnread = seats.some((key) => !names.has(key));
  const byProof = shapeOf({ ...known, names }, proposal.steps);
  const byClaim = shapeOf({ ...known, names: claimed }, proposal.steps);
  const assumedShape = !("type" in byProof) && "type" in byClaim ? withoutLeaver(byClaim) : undefined;
  const review = reviewOf(proposal, { ...context, names, namesUnread, assumedShape });
  const claimedRisks = reviewOf(proposal, { ...context, names: claimed }).risks;
  const isAmong = (findings: readonly Finding[], { code }: Finding): boolean =>
    findings.some((each) => each.code === code);
  // Proofs can be missing or outdated, so such a risk may be a false alarm, which must not stop an honest file.
  const doubtful = review.risks.filter((risk) => !isAmong(claimedRisks, risk));
  const risks = review.risks.filter((risk) => !doubtful.includes(risk));
  const unconfirmed = claimedRisks
    .filter((risk) => !isAmong(risks, risk))
    .map(({ code, text }) => ({ code, text: CLAIMED_RISKS[code] ?? text }));
  const foreignKey = assumedShape && !("type" in byProof) && byProof !== NON_STANDARD ? [byProof] : [];
  return {
    ...review,
    risks: [...risks, ...new Map(unconfirmed.map((risk) => [risk.text, risk])).values()],
    warnings: [...nameWarnings(proposal, { seats, names, claimed }), ...foreignKey, ...doubtful, ...review.warnings],
  };
}

/** Only the names of the present seats say which party leaves. */
function withoutLeaver(shape: Shape): Shape {
  return shape.type === "party" && shape.leaves !== null ? { ...shape, leaves: "an unchecked party" } : shape;
}

function nameWarnings(
  { steps }: Proposal,
  { seats, names, claimed }: { seats: readonly string[] } & Record<"names" | "claimed", ReadonlyMap<string, string>>,
): Finding[] {
  const revoked = steps.flatMap((step) => (step.type === "revoke" && !partyRevocationIn(step) ? hex(step.body) : []));
  const unproven = [...new Set([...seats, ...revoked, ...claimed.keys()])].filter((key) => !names.has(key));
  const differing = [...names.keys()].filter((key) => claimed.get(key) !== names.get(key));
  const listed = (keys: readonly string[]): string =>
    keys.length > KEYS_LISTED_MAX
      ? counted(keys.length, "key")
      : keys.map((key) => shownName(names.get(key), key)).join(", ");
  const differ = `the file disagrees with the proven name of ${listed(differing)}: it was forged, or there is a later renaming; compare with kv proposal show`;
  const missing = `no name is proven for ${listed(unproven)}, which may belong to any party; compare the keys with kv proposal show`;
  return [
    ...(differing.length > 0 ? [{ code: "NAMES_DIFFER", text: differ }] : []),
    ...(unproven.length > 0 ? [{ code: "NAMES_UNPROVEN", text: missing }] : []),
  ];
}

/** Each proven name with its keys, one line for each date. */
export function proofLines(proven: OfflineContext["proven"]): string[] {
  const byDate = new Map<string, string[]>();
  for (const [key, { name, signedMs }] of proven)
    append(byDate, signedMs === null ? "at the founding" : `on ${timeText(signedMs)}`, shownName(name, key));
  return [...byDate].map(([date, names]) => `named ${date}: ${names.sort().join(", ")}`);
}
