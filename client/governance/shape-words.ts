/** The title of each standard shape, and what holds if only some of its steps run. hidden-effects.test.ts checks the latter. */
import type { View } from "../../protocol/ordering/view.ts";
import type { Description } from "./description.ts";
import type { Shape } from "./standard.ts";

interface Outcome {
  readonly steps: readonly Description[];
  /** The names that the steps give. */
  readonly given: ReadonlySet<string>;
  readonly view: View;
}

export function titleOf(shape: Shape | null, before: View, { steps, given, view }: Outcome): string {
  if (shape === null) return "(non-standard steps)";
  if (shape.type === "party") {
    const { leaves, joins } = shape;
    const sizes = ({ f, administratorThreshold, administrators }: View): string =>
      `f = ${f}, ${administratorThreshold} of ${administrators.length} must sign`;
    const verb = leaves === null ? "joins" : `replaces ${leaves === joins?.name ? "its keys" : leaves}`;
    const writes = joins?.grant?.write[0] === "" ? ", and may write every key" : "";
    const then = sizes(before) === sizes(view) ? "" : ` (then ${sizes(view)})`;
    return `${joins ? `${joins.name} ${verb}${writes}` : `${leaves} leaves`}${then}`;
  }
  if (shape.type === "name" || shape.type === "revoke") return `${steps[0]?.title}, and ${steps.length - 1} more`;
  const main = steps.findLast(({ type }) => type !== "name");
  return `${(main ?? steps[0])?.title}${main && given.size > 0 ? `; also name ${[...given].join(", ")}` : ""}`;
}

const SUCCEEDED = "a party without a named administrator loses its keys to its present successor";

const HALFWAY = {
  single: null,
  grant: "the name and the rights may not change together",
  revoke: "some of these clients keep their rights",
  upgrade: "the cluster stays at a level in between",
  name: `each key has its old or its new name, with all that this name gives; ${SUCCEEDED}`,
  member: "the new key can read all data without a seat, or have its seat without a name",
  administrators: `the old or the new keys administer, under their old or new names; ${SUCCEEDED}`,
} as const;

export function halfwayText(shape: Shape): string | null {
  if (shape.type !== "party") return HALFWAY[shape.type];
  const { leaves, joins } = shape;
  const early = `${joins?.name} can read all data and use its rights without being a party`;
  const late = `${leaves} can keep seats, or rights without a quota, and its keys can pass to an earlier successor`;
  return [joins && early, leaves && late].filter(Boolean).join("; ");
}
