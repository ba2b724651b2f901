/** The messages of a hunt, which is the search for one planted bug, and the ways in which a bug can show. */
import { type Mutation, SUITES, type Suite } from "./mutation.ts";

export interface TestPlace {
  readonly file: string;
  /** Its full name; empty for the whole file. */
  readonly test: string;
}

/** A seed, or a test of the suite "unit". */
export type Place = number | TestPlace;

export interface Finding {
  readonly place: Place;
  /** An "assertion" is one of the product; a "test" is an expectation that failed. */
  readonly how: "Violation" | "Stall" | "assertion" | "test" | "crash" | "silence";
  readonly message: string;
}

export interface Outcome {
  readonly name: Mutation["name"];
  readonly suite: Suite;
  readonly finding: Finding | null;
  readonly seconds: number;
}

/** To a hunting process. It tries the places in their order, and stops when a check fails. */
export interface Order {
  readonly suite: Suite;
  readonly places: readonly Place[];
  /** Files that are not as they were for the last order. */
  readonly changed: readonly string[];
}

/** From a hunting process. */
export type Report = { readonly at: Place } | { readonly found: Finding } | "done";

/** A crash or silence shows that the code is broken, but not that any check guards the rule. */
export function isChecked({ how }: Finding): boolean {
  return how !== "crash" && how !== "silence";
}

export function nameOfPlace(place: Place): string {
  if (typeof place === "number") return `seed ${place}`;
  return place.test === "" ? place.file : `${place.file} > ${place.test}`;
}

export function suiteNamed(name: string): Suite {
  const suite = SUITES.find((known) => known === name);
  if (suite === undefined) throw new Error(`no suite ${name}`);
  return suite;
}

interface Thrown {
  readonly name?: string | undefined;
  readonly message?: string | undefined;
  readonly cause?: unknown;
}

const OF_THE_LANGUAGE = /^(Type|Range|Reference|Syntax)Error$/;

/** A property test wraps the error of its counterexample, so the innermost cause decides. */
export function howTestFailed({ name = "", message = "", cause }: Thrown): Finding["how"] {
  if (typeof cause === "object" && cause !== null && name !== "AssertionError") return howTestFailed(cause);
  if (/^(Test|Hook) timed out/.test(message)) return "silence";
  if (name === "InvariantViolation") return "assertion";
  return OF_THE_LANGUAGE.test(name) ? "crash" : "test";
}
