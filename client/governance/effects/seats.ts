/** The effects on the parties' replicas and administrator keys, and on the threshold. They need no connection. */
import type { View } from "../../../protocol/ordering/view.ts";
import { type NamedView, sharesOf } from "../parties.ts";
import { counted, type Effect } from "./phrases.ts";

/** `stages` has each view on the way, and ends with the last one. */
export function seatEffects(before: NamedView, stages: readonly NamedView[]): Effect[] {
  const shares = [before, ...stages].map(sharesOf);
  const parties = new Set(shares.toReversed().flatMap((each) => each.map(({ party }) => party)));
  const seats = [...parties].flatMap((party) => {
    const counts = shares.map((each) => {
      const { replicas = 0, administrators = 0 } = each.find((share) => share.party === party) ?? {};
      return [replicas, administrators];
    });
    return changesOf(`seats of ${party ?? "keys without a name"}`, counts, ([replicas = 0, keys = 0]) =>
      replicas + keys === 0 ? "none" : `${counted(replicas, "replica")} and ${counted(keys, "administrator key")}`,
    );
  });
  const numbers = (of: (view: View) => number): number[][] => [before, ...stages].map(({ view }) => [of(view)]);
  const thresholds = numbers((view) => view.administratorThreshold);
  return [...seats, ...changesOf("approvals needed for a change", thresholds, String)];
}

/** The change from the first value to the last, and each value on the way that is not between them. */
function changesOf(what: string, values: readonly number[][], textOf: (value: number[]) => string): Effect[] {
  const [first = [], last = []] = [values[0], values.at(-1)];
  const effectOf = (value: number[], partial: boolean): Effect => {
    return { code: "SEATS", text: `${what}: ${textOf(value)} (before: ${textOf(first)})`, partial };
  };
  const isBeyond = (value: number[]): boolean =>
    value.some((number, at) => (number - (first[at] ?? 0)) * (number - (last[at] ?? 0)) > 0);
  return [
    ...(textOf(first) === textOf(last) ? [] : [effectOf(last, false)]),
    ...values.filter(isBeyond).map((value) => effectOf(value, true)),
  ];
}
