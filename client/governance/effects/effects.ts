/** What a standard proposal changes: one difference between now and its end (protocol section 11, "The effect"). */
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { type Reviewed, revokingNames } from "../access.ts";
import { transitionOf } from "../after-steps.ts";
import type { Description, Field } from "../description.ts";
import type { Finding } from "../finding.ts";
import { seatKeysOf, seatsOf } from "../parties.ts";
import { concernsAccess, concernsHistory, jointWriteIn, operationsIn, type Present } from "../present.ts";
import { halfwayText } from "../shape-words.ts";
import type { Shape } from "../standard.ts";
import { compactionEffects, HISTORY_UNKNOWN, retentionWarnings } from "./history.ts";
import { ownerEffects } from "./owners.ts";
import { counted } from "./phrases.ts";
import { keptRightsWarnings, nameEffects, rightsEffects, ruleEffects, unrevokedWarnings } from "./rights.ts";
import { seatEffects } from "./seats.ts";
import { predictUsage } from "./usage.ts";
import { writeEffects } from "./writes.ts";

export const EFFECTS_UNKNOWN = "EFFECTS_UNKNOWN";

interface Proposed extends Reviewed {
  readonly shape: Shape;
  /** One for each step. */
  readonly described: readonly Description[];
  readonly present: Present | null | undefined;
}

type Findings = Record<"effects" | "warnings", Finding[]>;

const USAGE_UNKNOWN: Finding = {
  code: "USAGE_UNKNOWN",
  text: "the usage could not be read, so it is not known whether a quota will be exceeded or the history shortened",
};

export function effectsOf(crypto: Crypto, proposed: Proposed, remaining: readonly Step[]): Findings {
  const { shape, steps, before, after, level, present } = proposed;
  const text = `the cluster is at level ${level}, where the steps may have effects that this release does not know`;
  const unknown = (level ?? 0) > LEVEL_NEWEST ? [{ code: "UNKNOWN_STEP", text }] : [];
  const revoked = revokingNames(crypto, proposed).map((text) => ({ code: "NAME_REVOKES", text }));
  const ofHistory = steps.find(concernsHistory);
  const { effects, warnings } = ofHistory
    ? historyFindings(ofHistory, present)
    : accessFindings(crypto, { ...proposed, steps: remaining });
  const halfway = halfwayText(shape);
  const partial = halfway === null ? [] : [{ code: "HALFWAY", text: `if only some steps run: ${halfway}` }];
  return {
    effects: [...unknown, ...revoked, ...seatEffects(before, after), ...effects, ...partial],
    warnings: [...unknown, ...revoked, ...warnings],
  };
}

function historyFindings(step: Step, present: Proposed["present"]): Findings {
  if (!present?.history) return { effects: [HISTORY_UNKNOWN], warnings: present ? [HISTORY_UNKNOWN] : [] };
  const write = jointWriteIn(step);
  if (write?.type === "compact") return { effects: compactionEffects(write.revision, present.history), warnings: [] };
  const warnings = retentionWarnings(step, present.history);
  return { effects: warnings.map(({ text }) => ({ code: "HISTORY", text })), warnings };
}

function accessFindings(crypto: Crypto, proposed: Proposed): Findings {
  const { shape, steps, present } = proposed;
  if (!steps.some(concernsAccess)) return { effects: [], warnings: [] };
  const operations = steps.flatMap(operationsIn);
  const unread = present?.usage === null ? [USAGE_UNKNOWN] : [];
  if (!present?.state) {
    const text =
      "the present rights, owners and usage are unchecked, so their changes and a loss of history are not shown";
    const signed = [...signedRights(proposed), ...writeEffects(operations, null)];
    return { effects: [{ code: EFFECTS_UNKNOWN, text }, ...signed], warnings: unread };
  }
  const transition = transitionOf(crypto, present.state, steps);
  const usage = present.usage ? predictUsage(transition, steps, present.usage) : { effects: [], warnings: unread };
  const { gains, losses } = rightsEffects(transition, shape.type === "party" ? shape.leaves : null);
  return {
    effects: [
      ...gains,
      ...ruleEffects(transition),
      ...ownerEffects(transition, present),
      ...nameEffects(transition),
      ...losses,
      ...writeEffects(operations, { ...transition, contents: present }),
      ...usage.effects,
    ],
    warnings: [...keptRightsWarnings(transition), ...unrevokedWarnings(transition, shape), ...usage.warnings],
  };
}

/** What a change of parties does to rights, whatever they are now. */
function signedRights({ shape, described, after }: Proposed): Finding[] {
  if (shape.type !== "party") return [];
  const all = described.flatMap(({ access }) => access ?? []);
  const gains = all.flatMap((access) => {
    if (!("client" in access && access.rights)) return [];
    const who = shownName(after.names.get(access.client), access.client);
    return [{ code: "RIGHTS_GAINED", text: `${who} gains: read ${access.rights.read}; write ${access.rights.write}` }];
  });
  const revoked = all.length - gains.length;
  const who = all.some((access) => "party" in access)
    ? "every present client"
    : `each of ${counted(revoked, "client")}`;
  return revoked === 0
    ? gains
    : [...gains, { code: "RIGHTS_LOST", text: `${who} of ${shape.leaves} loses: all rights` }];
}

/** The keys that the proposal would trust for the first time, or as a client with another name. */
export function keysToConfirm({ shape, described, before, after: { view, names }, present }: Proposed): Field[] {
  const staying = (present?.clients ?? []).filter(({ id }) => before.names.get(id) === names.get(id));
  const known = new Set([...seatKeysOf(before.view), ...staying.map(({ id }) => id)]);
  const granted = described.flatMap(({ access }) =>
    access && "client" in access && access.rights ? access.client : [],
  );
  const clients = shape.type === "party" && shape.joins ? [hex(shape.joins.client)] : granted;
  return [...seatsOf(view), ...clients.map((key) => ({ role: "client", key }))]
    .filter(({ key }) => !known.has(key))
    .map(({ role, key }) => ({ label: names.has(key) ? `${role} of ${names.get(key)}` : role, value: key }));
}
