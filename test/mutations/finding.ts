/** The messages between the runner and a hunting process, and the ways in which a bug can show. */
import type { Suite } from "./mutation.ts";

export interface SeedSearch {
  readonly suite: Suite;
  readonly seeds: readonly number[];
}

export interface TestSearch {
  readonly file: string;
  /** Full titles. All tests run if there is none. */
  readonly titles: readonly string[];
}

/** Stops at its first failure. */
export type Search = SeedSearch | TestSearch;

export interface Finding {
  /** A seed, or a test title, which is empty outside any test. */
  readonly at: string;
  /**
   * A crash or timeout does not show that a check guards the rule. "invalid" means that the bug no longer fits the
   * code.
   */
  readonly how: "check" | "crash" | "timeout" | "invalid";
  readonly message: string;
}

export type Report = { readonly at: string } | { readonly found: Finding } | "done";

interface Thrown {
  readonly name?: string | undefined;
  readonly message?: string | undefined;
  readonly cause?: unknown;
}

/** A property test wraps the error of its counterexample, so the innermost cause decides. */
export function howFailed({ name = "", message = "", cause }: Thrown): Finding["how"] {
  if (typeof cause === "object" && cause !== null && name !== "AssertionError") return howFailed(cause);
  if (/^(Test|Hook) timed out/.test(message)) return "timeout";
  // The simulator reports a replica's error only as text.
  const text = `${name}: ${message}`;
  if (/ReferenceError|Transform failed/.test(text)) return "invalid";
  return name !== "AssertionError" && /(Type|Range|Syntax)Error/.test(text) ? "crash" : "check";
}

export function isFound(finding: Finding | null | undefined): finding is Finding {
  return !!finding && finding.how !== "invalid";
}
