/**
 * Summarizes a proposal's effect, directly above the prompt. A proposer can make the review arbitrarily long, but the summary is bounded,
 * and counts what it omits.
 */

import type { ClientList, ClientRights } from "../../client/admin/administration.ts";
import { rightsWords } from "../../client/governance/describe.ts";
import type { Description, RightsWords } from "../../client/governance/description.ts";
import { EFFECTS_UNKNOWN } from "../../client/governance/effects/effects.ts";
import { type Finding, OTHER_STEPS } from "../../client/governance/finding.ts";
import type { Governance } from "../../client/governance/governance.ts";
import { partyOfKey } from "../../client/governance/parties.ts";
import type { Review } from "../../client/governance/review.ts";
import { QuorateError } from "../../protocol/base/errors.ts";

const STEPS_MAX = 3;
const EFFECTS_MAX = 16;
const EFFECT_LENGTH_MAX = 200;
/** Maximum characters shown for the prefixes of one right. */
const PREFIXES_LENGTH_MAX = 60;

export interface PresentAccess extends ClientList {
  readonly names: ReadonlyMap<string, string>;
}

type Access = NonNullable<Description["access"]>;

export async function presentAccess(governance: Governance): Promise<PresentAccess> {
  const [list, names] = await Promise.all([governance.clients(), governance.names()]);
  return { ...list, names };
}

/** A failure to read the current rights does not block an approval. */
export async function summaryOf(review: Review, read: () => Promise<PresentAccess>): Promise<string[]> {
  const unknown = (error: unknown): null => {
    if (error instanceof QuorateError) return null;
    throw error;
  };
  return summaryLines(
    review,
    !knowsEffects(review) && review.steps.some(({ access }) => access) ? await read().catch(unknown) : null,
  );
}

function knowsEffects({ effects = [] }: Review): boolean {
  return !effects.some(({ code }) => code === EFFECTS_UNKNOWN);
}

/** `present` is null if the current rights are unknown. */
export function summaryLines(review: Review, present: PresentAccess | null): string[] {
  const findings = review.warnings.length + review.risks.length;
  return [
    review.title,
    ...(knowsEffects(review) ? [] : grantLines(review, present)),
    ...shortEffects(review),
    ...(findings > 0 ? [`  read the ${findings === 1 ? "warning" : `${findings} warnings`} above`] : []),
  ];
}

function shortEffects({ effects: all = [], steps }: Review): string[] {
  // `grantLines` says what is known of grants and revocations.
  const effects = steps.every(({ access }) => access) ? all.filter(({ code }) => code !== EFFECTS_UNKNOWN) : all;
  // A proposer cannot lengthen the effects of a change of seats with prefixes or keys.
  const isWhole = steps.some(({ type }) => type === "reconfigure");
  const shown = isWhole ? effects : effects.slice(0, EFFECTS_MAX);
  const hidden = effects.length - shown.length;
  const short = ({ code, text }: Finding): string =>
    text.length > EFFECT_LENGTH_MAX && (!isWhole || code === OTHER_STEPS)
      ? `${text.slice(0, EFFECT_LENGTH_MAX).replace(/[\ud800-\udbff]$/, "")}... (the rest is NOT SHOWN)`
      : text;
  return [
    ...shown.map((effect) => `  ${short(effect)}`),
    ...(hidden > 0 ? [`  NOT SHOWN: ${hidden} more effects; review them above`] : []),
  ];
}

/** Offline, and with replicas of earlier releases, only the grants are known. They come first, so that truncation cannot hide them. */
function grantLines({ steps }: Review, present: PresentAccess | null): string[] {
  const changes = steps
    .flatMap(({ access, ...step }, index) => (access ? [{ access, index, ...step }] : []))
    .sort((a, b) => Number(b.type === "grant") - Number(a.type === "grant"));
  const hidden = changes.length - STEPS_MAX;
  return [
    ...changes
      .slice(0, STEPS_MAX)
      .flatMap((step) => [
        ...(steps.length > 1 ? [`  step ${step.index + 1}: ${step.title}`] : []),
        `  before: ${rightsBefore(step.access, present)}`,
        `  after:  ${rightsAfter(step.access, present)}`,
      ]),
    ...(hidden > 0 ? [`  NOT SHOWN: ${hidden} more of the steps that change rights; review them above`] : []),
  ];
}

function hasRights({ state }: ClientRights): boolean {
  return state === "granted" || state === "founding";
}

/** The ids of the party's clients that have rights. A null party selects the unnamed clients. */
export function clientsOf({ clients, names }: PresentAccess, party: string | null): string[] {
  return clients.filter((client) => hasRights(client) && partyOfKey(names, client.id) === party).map(({ id }) => id);
}

function rightsBefore(access: Access, present: PresentAccess | null): string {
  if (present === null) return "unknown";
  if (present.open) return "all rights, like every client of an open cluster";
  if ("party" in access) {
    const { length } = clientsOf(present, access.party).filter((id) => id !== access.except);
    return `${length} ${length === 1 ? "client has" : "clients have"} rights`;
  }
  const client = present.clients.find(({ id }) => id === access.client);
  return rightsText(client && hasRights(client) ? rightsWords(client) : null);
}

function rightsAfter(access: Access, present: PresentAccess | null): string {
  if ("client" in access) return rightsText(access.rights);
  const unnamed = present ? clientsOf(present, null).length : 0;
  return unnamed === 0 ? "no rights" : `no rights; unnamed clients (${unnamed}) keep their rights`;
}

function rightsText(rights: RightsWords | null): string {
  if (rights === null) return "no rights";
  return `read ${prefixesText(rights.read)}; write ${prefixesText(rights.write)}; expires ${rights.expires}`;
}

/** Lists the shortest prefixes first, because they cover the most keys. */
function prefixesText(prefixes: readonly string[]): string {
  const shown: string[] = [];
  for (const prefix of prefixes.toSorted((a, b) => a.length - b.length)) {
    if ([...shown, prefix].join(", ").length > PREFIXES_LENGTH_MAX) break;
    shown.push(prefix);
  }
  const hidden = prefixes.length - shown.length;
  if (hidden > 0) shown.push(`${hidden} ${hidden === 1 ? "prefix" : "prefixes"} NOT SHOWN`);
  return shown.join(", ");
}
