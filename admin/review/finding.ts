/** What a review reports. */

/** Something that an approver must know. `code` is stable, and `text` is one line that is safe to print. */
export interface Finding {
  readonly code: string;
  readonly text: string;
}

export const OTHER_STEPS = "OTHER_STEPS";

export const NON_STANDARD: Finding = {
  code: "NON_STANDARD",
  text: "kv does not write these steps. Their effect is unknown, and any part of them can run. Approve only if you would give the proposer full control",
};

export function isStandard({ risks }: { readonly risks: readonly Finding[] }): boolean {
  return !risks.some(({ code }) => code === NON_STANDARD.code);
}

export const STOPS_CLUSTER = "STOPS_CLUSTER";

/** Comes with `STOPS_CLUSTER` if starting the absent members may not help. */
export const STRANDS_CLUSTER = "STRANDS_CLUSTER";

/** One party could approve changes alone afterwards. */
export const SOLE_CONTROL = "SOLE_CONTROL";

/** Another proposal names keys or a replica that must be kept while it can be completed. */
export const STILL_COMPLETABLE = "STILL_COMPLETABLE";

/** A proposal file has other names than its proofs or the cluster. */
export const NAMES_DIFFER = "NAMES_DIFFER";

/** The proposer has withdrawn the proposal. */
export const WITHDRAWN = "WITHDRAWN";

/** An administrator has rejected the proposal. */
export const REJECTED = "REJECTED";

/**
 * The findings that need `force`: the change can stop the cluster, delete history that it does not name, or shift
 * control or access in a way that is not its purpose or could not be checked. The others are warnings: they describe
 * what was asked for, or what the next change can undo.
 */
const RISKS = new Set([
  ...[NON_STANDARD.code, "UNKNOWN_STEP", STOPS_CLUSTER, STRANDS_CLUSTER, "NO_TOLERANCE", "UNGUARDED_REMOVAL"],
  ...[SOLE_CONTROL, "PARTY_POWER", "UNNAMED_KEY", "LOW_THRESHOLD", "COMPLETES", "KEEPS_ACCESS"],
  ...[
    "HISTORY_SHORTENED",
    "UNDOES",
    "PRESENT_UNKNOWN",
    "USAGE_UNKNOWN",
    "HISTORY_UNKNOWN",
    NAMES_DIFFER,
    "HOLDERS_UNKNOWN",
    WITHDRAWN,
  ],
]);

export function isRisk({ code }: Finding): boolean {
  return RISKS.has(code);
}
