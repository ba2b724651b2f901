/** Keeps the values of joint writes out of output that may be logged. */
import type { Description } from "../../admin/review/description.ts";
import type { Review } from "../../admin/review/review.ts";
import type { Invocation } from "./connection.ts";
import { showsValues } from "./options.ts";

type Viewer = Pick<Invocation, "io" | "values">;
type Stream = "stdout" | "stderr";

export const HIDDEN_VALUES = "values are left out, because the output is not a terminal; --values shows them";

export function hidesValues(viewer: Viewer, to: Stream, steps: readonly Pick<Description, "withoutValues">[]): boolean {
  return !showsValues(viewer, viewer.io[to]) && steps.some(({ withoutValues }) => withoutValues);
}

export function stepFor<T extends Pick<Description, "withoutValues">>(
  viewer: Viewer,
  to: Stream,
  step: T,
): Omit<T, "withoutValues"> {
  const { withoutValues, ...whole } = step;
  return showsValues(viewer, viewer.io[to]) ? whole : { ...whole, ...withoutValues };
}

export function reviewFor(viewer: Viewer, to: Stream, review: Review): Review {
  return { ...review, steps: review.steps.map((step) => stepFor(viewer, to, step)) };
}

/** For stdout. It finds the descriptions of steps at any depth, and marks those that lack their values. */
export function jsonFor(viewer: Viewer, result: object): string {
  return JSON.stringify(result, (_, part: Pick<Description, "withoutValues"> | null) => {
    if (!part?.withoutValues) return part;
    return { ...stepFor(viewer, "stdout", part), ...(hidesValues(viewer, "stdout", [part]) && { valuesHidden: true }) };
  });
}
