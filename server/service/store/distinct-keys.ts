/**
 * The rule of levels 2 and 3 against changing a key twice in a transaction (later levels: single-writes.ts). A key must
 * not be put twice, nor put and deleted. The two branches may change the same keys, and deletions may overlap. The rule
 * does not depend on the state.
 */

import { rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import { listWrites } from "../../../protocol/store/operations.ts";
import { refuse } from "./refusal.ts";
import type { Step, Transaction } from "./steps.ts";

interface Write {
  readonly puts: boolean;
  readonly from: string;
  readonly to: string | null;
}

interface Deletion {
  readonly step: number;
  readonly to: string | null;
}

const NO_DELETION: Deletion = { step: -1, to: "" };

/** @throws Refusal */
export function requireDistinctKeys({ success, failure }: Transaction): void {
  writesOf(success);
  writesOf(failure);
}

/** All possible writes of the steps, in all inner branches. @throws Refusal if two steps could write the same key */
function writesOf(steps: readonly Step[]): Write[] {
  const all = steps.flatMap((step, index) => writesOfStep(step).map((write) => ({ write, step: index })));
  all.sort((a, b) => order(a.write, b.write));
  // Sweep over the sorted writes. Each put is compared only with the deletion that reaches `furthest` or, if that is in
  // the same step, with the furthest of the other steps (`second`).
  let furthest = NO_DELETION;
  let second = NO_DELETION;
  let before: (typeof all)[number] | null = null;
  for (const each of all) {
    const { write, step } = each;
    const { puts, from, to } = write;
    if (puts) {
      const deletion = furthest.step === step ? second : furthest;
      const isPutAgain = before?.write.puts === true && before.write.from === from && before.step !== step;
      if (isPutAgain || isAbove(deletion.to, from)) {
        refuse("DUPLICATE_KEY", "the transaction would write a key twice, or write and delete it");
      }
    } else if (step === furthest.step) {
      if (isAbove(to, furthest.to)) furthest = { step, to };
    } else if (isAbove(to, furthest.to)) {
      second = furthest;
      furthest = { step, to };
    } else if (isAbove(to, second.to)) {
      second = { step, to };
    }
    before = each;
  }
  return all.map(({ write }) => write);
}

function writesOfStep(step: Step): Write[] {
  if (step.type === "transaction") return [...writesOf(step.success), ...writesOf(step.failure)];
  const { puts, deletions } = listWrites(step);
  return [
    ...puts.map(({ key }) => ({ puts: true, ...rangeOfKey(key) })),
    ...deletions.filter(({ from, to }) => isAbove(to, from)).map((range) => ({ puts: false, ...range })),
  ];
}

/** Deletions come first among equal keys, because a put is compared with the deletions before it. */
function order(a: Write, b: Write): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  return Number(a.puts) - Number(b.puts);
}

/** Null (unbounded) is greater than any key. */
function isAbove(end: string | null, other: string | null): boolean {
  return other !== null && (end === null || end > other);
}
