/**
 * Refuses transactions that could change a key twice at one revision: put it twice, or put and delete it. This is the rule of levels 2 and
 * 3; single-writes.ts has that of later levels. The decision depends only on the transaction, not on the state. The two branches of a
 * transaction may change the same keys, because only one of them is executed. Two deletions may contain the same key, because the second
 * deletion does not find the key any more.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import { scanOf } from "./reads.ts";
import { refuse } from "./refusal.ts";
import type { Step, Transaction } from "./steps.ts";

/** A range of keys that one step of a transaction may put or delete. */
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

/** @throws Refusal if the transaction could change a key twice */
export function requireDistinctKeys({ success, failure }: Transaction): void {
  writesOf(success);
  writesOf(failure);
}

/**
 * Returns everything that these steps could write, in all branches of inner transactions. @throws Refusal if two of the steps could write
 * the same key
 */
function writesOf(steps: readonly Step[]): Write[] {
  const all = steps.flatMap((step, index) => writesOfStep(step).map((write) => ({ write, step: index })));
  all.sort((a, b) => order(a.write, b.write));
  // The transaction is refused if one step puts a key that another step deletes. For this, each put is compared with only one of the
  // deletions before it: with `furthest`, the deletion with the highest end. If this deletion belongs to the same step as the put, the put
  // is compared with `second`, the deletion with the highest end among the other steps.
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
  switch (step.type) {
    case "put":
    case "set":
      return [{ puts: true, ...rangeOfKey(latin1(step.key)) }];
    case "delete":
      return [{ puts: false, ...rangeOfKey(latin1(step.key)) }];
    case "deleteRange": {
      const { from, to } = scanOf(step);
      return isAbove(to, from) ? [{ puts: false, from, to }] : [];
    }
    case "transaction":
      return [...writesOf(step.success), ...writesOf(step.failure)];
    default:
      return [];
  }
}

/**
 * Sorts writes by their first keys. If these are equal, deletions come before puts, because each put is compared with all deletions that
 * come before it in this order.
 */
function order(a: Write, b: Write): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  return Number(a.puts) - Number(b.puts);
}

/** Returns true if `end` is greater than `other`. Both are ends of ranges, and null (no end) is the greatest. */
function isAbove(end: string | null, other: string | null): boolean {
  return other !== null && (end === null || end > other);
}
