/** Deploys, imports and restores: plans how a prefix gets the state of a file, a backup or an earlier revision. */
export { readAncestors, typesAbove } from "./ancestors.ts";
export { applyPlan, jointChangeOf } from "./apply.ts";
export type { Change } from "./changes.ts";
export type { Objection } from "./objections.ts";
export { BY_PROPOSAL } from "./permissions.ts";
export { makePlan, type Plan } from "./plan.ts";
export { isLockKey } from "./present.ts";
export type { FileTypes, Intent, Source } from "./source.ts";
