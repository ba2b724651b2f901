/** A planted bug: a small change that breaks a guarantee, with the test file or search that must notice it. */

export type Suite = "core" | "targeted" | "world" | "recovery" | "members" | "donors" | "locks";

export interface Change {
  readonly file: string;
  /** A short quote that occurs exactly once in `file`. A space matches any whitespace. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutation extends Change {
  readonly name: string;
  /** A bug that only costs speed or convenience is not planted. */
  readonly breaks: "safety" | "durability" | "availability" | "authorization" | "verification";
  /** The broken rule, after its protocol section. */
  readonly rule: string;
  /** A test file. */
  readonly foundBy?: string;
  /** A search of the simulator that finds the bug. It runs if there is no test file, or with `--searches`. */
  readonly search?: Suite;
  /** Further changes, if the rule is enforced in several places. */
  readonly also?: readonly Change[];
}

export function escaped(text: string): string {
  return text.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
}

/** @throws Error unless the quote occurs exactly once */
export function changed(text: string, { file, find, replace }: Change): string {
  const pieces = text.split(new RegExp(escaped(find).replace(/\s+/g, "\\s+")));
  if (pieces.length !== 2) throw new Error(`${file}: found ${pieces.length - 1} times instead of once: ${find}`);
  return pieces.join(replace);
}

/** The new text of each file that the bug changes. */
export function planted(mutation: Mutation, read: (file: string) => string): Map<string, string> {
  const texts = new Map<string, string>();
  for (const change of [mutation, ...(mutation.also ?? [])]) {
    texts.set(change.file, changed(texts.get(change.file) ?? read(change.file), change));
  }
  return texts;
}

export function filesOf({ file, also = [] }: Mutation): string[] {
  return [file, ...also.map((change) => change.file)];
}
