/**
 * A planted bug: a rule of the protocol, broken by a change of a few lines. Each change names text that occurs exactly
 * once in its file, so that an outdated bug fails loudly instead of testing nothing.
 */

export const SUITES = ["core", "targeted", "scenario", "world", "unit"] as const;

/** What looks for a planted bug: `hunt-tests.ts` runs "unit", and `hunt.ts` the others, seed after seed. */
export type Suite = (typeof SUITES)[number];

export interface Change {
  /** From the root of the repository. */
  readonly file: string;
  /** Occurs exactly once in `file`. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutation {
  readonly name: string;
  /** What is broken, and where it is demanded. */
  readonly rule: string;
  readonly changes: readonly Change[];
  /** Who is expected to find it. */
  readonly suite: Suite;
  /** Of the suite "unit": the test files, from the root of the repository. */
  readonly tests?: readonly string[];
  /**
   * Only for a rule that another one covers, so that no run can show the bug: which rule, and why. Such a bug need not
   * be found.
   */
  readonly redundant?: string;
}

/** @throws Error when the text to be changed does not occur exactly once. */
export function changed(text: string, change: Change): string {
  const pieces = text.split(change.find);
  if (pieces.length !== 2) {
    throw new Error(`${change.file}: found ${pieces.length - 1} times instead of once: ${change.find}`);
  }
  return pieces.join(change.replace);
}

export function filesOf({ changes }: Mutation): string[] {
  return changes.map(({ file }) => file);
}

/** One change that one file of unit tests finds. `test` is its path under test/unit, without the ending. */
export function unitBug(
  name: string,
  rule: string,
  test: string,
  [file, find, replace]: [string, string, string],
): Mutation {
  return { name, rule, changes: [{ file, find, replace }], suite: "unit", tests: [`test/unit/${test}.test.ts`] };
}
