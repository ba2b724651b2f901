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
