/** Which bugs are hunted, and where. */
import { execFileSync } from "node:child_process";
import type { Place } from "./finding.ts";
import { filesOf, type Mutation, type Suite } from "./mutation.ts";

/** No seed is expected to find a redundant bug, so a full search would be in vain. */
const REDUNDANT_SEEDS = 10;

/** Counts changes that are not committed, and new files, too. */
export function inChangedFiles(mutations: readonly Mutation[], revision: string, root: string): Mutation[] {
  const git = (...args: string[]): string[] => execFileSync("git", args, { cwd: root, encoding: "utf8" }).split("\n");
  const changed = new Set([
    ...git("diff", "--name-only", revision, "--"),
    ...git("ls-files", "--others", "--exclude-standard"),
  ]);
  return mutations.filter((mutation) => filesOf(mutation).some((file) => changed.has(file)));
}

export function placesOf(
  mutation: Mutation,
  options: { readonly suite: Suite; readonly from: number; readonly seeds: number; readonly last: Place | undefined },
): Place[] {
  const { suite, from, seeds, last } = options;
  if (suite === "unit") {
    const files = (mutation.tests ?? ["test/unit"]).map((file) => ({ file, test: "" }));
    return typeof last === "object" ? [last, ...files] : files;
  }
  const length = mutation.redundant ? Math.min(seeds, REDUNDANT_SEEDS) : seeds;
  const all = Array.from({ length }, (_, index) => from + index);
  return typeof last === "number" ? [last, ...all.filter((seed) => seed !== last)] : all;
}
