/**
 * The review on one screen (protocol section 11, "The screen").
 *
 * Invariants:
 * 1. The order is fixed: title, effects by rank, keys, warnings, and last whether one party gains control.
 * 2. No input makes it longer than a fixed number of rows. What does not fit is merged or counted, never dropped
 *    silently.
 * 3. Each line that omits something is `isAbridged`, and the caller then prints the whole review above the screen.
 *    If only the difference is too long, it prints just that.
 */
import { counted, timeText } from "../../client/base/text.ts";
import type { Field } from "./description.ts";
import { isAbridged, rowsOf, shortened } from "./effects/phrases.ts";
import { type Finding, isStandard, SOLE_CONTROL, STOPS_CLUSTER } from "./finding.ts";
import type { Review } from "./review.ts";

const KEYS_MAX = 6;
const DETAIL_ROWS_MAX = 6;
const FINDING_ROWS_MAX = 8;
const STOPS = "THIS CHANGE WOULD STOP THE CLUSTER; read the lines above";

/** `validity` is false for steps that are sent at once. With `changesAbove`, the caller prints `changeLines`. */
export function screenLines(
  review: Review,
  { validity = true, showsFields = "--steps", changesAbove = false } = {},
): string[] {
  const { mainEffects = [], keysToConfirm: keys = [], warnings, risks, note } = review;
  const hasKeys = keys.length > 0;
  const others = warnings.filter(({ code }) => !(hasKeys && code === "NEW_KEYS"));
  const changes = changesAbove ? ["THE CHANGES ARE LISTED ABOVE"] : bounded(changeLines(review), "the values");
  const summary = [
    shortened(review.title.replace(/: view \d+ -> \d+(?=$|; also name [^"]*$)/, ""), 2),
    ...mainEffects
      .filter(({ text }) => ![...others, ...risks].some((each) => each.text === text))
      .map(({ text }) => `  ${text}`),
    ...(isStandard(review) ? [...changes, ...detailLines(review)].map((line) => `  ${line}`) : []),
    ...(hasKeys ? ["confirm each key with its owner, over a channel that the proposer does not control:"] : []),
    ...keyLines(keys.slice(0, KEYS_MAX)),
    ...(keys.length > KEYS_MAX ? [`  and ${counted(keys.length - KEYS_MAX, "more key")}; see the steps`] : []),
    ...(note === "" ? [] : [shortened(`the proposer says: ${note}`, 1)]),
  ];
  const findings = [
    ...findingLines("warning", others),
    ...findingLines(
      "needs --force",
      risks.filter(({ code }) => code !== SOLE_CONTROL),
    ),
    ...findingLines("cannot be approved", review.refusals),
    ...(risks.some(({ code }) => code === STOPS_CLUSTER) ? [STOPS] : []),
    ...risks.filter(({ code }) => code === SOLE_CONTROL).map(({ text }) => text),
  ];
  const rest = [...summary, ...findings].some(isAbridged)
    ? "READ THE REST ABOVE"
    : `${showsFields} shows every signed field`;
  return [...summary, [...(validity ? [termText(review)] : []), rest].join("; "), ...findings];
}

export function termText({ notAfterMs }: Review): string {
  return `valid until ${timeText(notAfterMs)}`;
}

export function keyLines(keys: readonly Field[]): string[] {
  const width = Math.max(...keys.map(({ label }) => label.length + 1));
  return keys.map(({ label, value }) => `  ${`${label}:`.padEnd(width)} ${value}`);
}

const bounded = (all: string[], what: string): string[] =>
  rowsOf(all) <= DETAIL_ROWS_MAX ? all : [`${what} are NOT SHOWN here`];

/** The difference, unless the effects already say what is written, as for a rule. */
export function changeLines({ steps, effects = [] }: Review): string[] {
  return effects.some(({ code }) => code === "DATA") ? steps.flatMap(({ difference = [] }) => difference) : [];
}

/**
 * What the steps sign beyond their title, effects, keys and `changeLines`, and the notes on the main steps. Of several
 * changes, only the last view stays.
 */
export function detailLines(review: Review): string[] {
  const { steps, warnings } = review;
  const main = steps.filter(({ type }) => !["name", "invite"].includes(type));
  const lastView = main.findLast(({ type }) => type === "reconfigure");
  const noted = new Set((lastView ? [lastView] : main).flatMap((step) => step.notes));
  const notes = [...noted].filter((note) => !warnings.some(({ text }) => text === note));
  return [
    ...bounded(conditionLines(main.flatMap((step) => step.fields)), "the conditions"),
    ...bounded(listSubjects(review), "some steps"),
    ...bounded(
      notes.map((note) => shortened(`note: ${note}`, 2)),
      counted(notes.length, "note"),
    ),
  ];
}

/**
 * Omits the usual condition that a written key is unchanged, because the review warns if it is weak or outdated. That
 * holds only for a key's sole condition: next to a sound one, a weak one draws no warning.
 */
function conditionLines(fields: readonly Field[]): string[] {
  const written = new Set(fields.flatMap(({ label, value }) => (label === "put" || label === "delete" ? value : [])));
  const conditions = [...new Set(fields.flatMap(({ label, value }) => (label === "only if" ? value : [])))];
  const isUsual = (condition: string): boolean => {
    const key = condition.replace(/: modRevision = \d+$/, "");
    const mayCover = (other: string): boolean => other.startsWith(`${key}: `) || !other.startsWith('"');
    return written.has(key) && conditions.every((other) => other === condition || !mayCover(other));
  };
  return conditions.filter((condition) => !isUsual(condition)).map((condition) => `only if ${condition}`);
}

/**
 * Whom each step concerns, unless that is a key to confirm. The effects are not enough: they omit a step that changes
 * nothing today, and show only a key's first digits, which a made-up id can share.
 */
function listSubjects({ steps, keysToConfirm = [] }: Review): string[] {
  // The title has only the last level.
  if (steps.length > 1 && steps[0]?.type === "upgrade") return [`first ${steps[0].title}`];
  return steps.flatMap(({ type, title, fields }) => {
    const key = fields.find(({ label }) => label === "client" || label === "key")?.value;
    if (key === undefined) return [];
    if (type === "revoke") return `revoked client: ${key}`;
    if (keysToConfirm.some(({ value }) => value === key)) return [];
    return type === "name" && steps.length > 1
      ? `${title}; key: ${key}`
      : `${type === "name" ? "key" : "client"}: ${key}`;
  });
}

/** If they are too many, the first of each kind stands for the others. */
function findingLines(word: string, findings: readonly Finding[]): string[] {
  const all = findings.map(({ text }) => `${word}: ${text}`);
  if (rowsOf(all) <= FINDING_ROWS_MAX) return all;
  return [...new Set(findings.map(({ code }) => code))].map((code) => {
    const [first = "", ...rest] = all.filter((_, at) => findings[at]?.code === code);
    const line = shortened(first, code === STOPS_CLUSTER ? FINDING_ROWS_MAX : 2);
    return rest.length === 0 ? line : `${line} (and ${rest.length} more like it; see the steps)`;
  });
}
