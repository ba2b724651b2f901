/**
 * Evaluates a transaction's comparisons against the state before it (docs/internals/store.md, "Transactions").
 *
 * A comparison of a range must hold for each of its keys. For a missing key or an empty range, all numbers are 0, there
 * is no lease, and every comparison of the value is false.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { TXN_COMPARED_KEYS_MAX } from "../../../protocol/base/limits.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../../protocol/store/store-commands.ts";
import type { Scan, Version } from "./contract.ts";
import type { Overlay } from "./overlay.ts";
import { scanOf } from "./reads.ts";
import { refuse, requireLease } from "./refusal.ts";
import type { Work } from "./work.ts";
import type { WriteOptions } from "./writes.ts";

const NO_LEASE = "\0".repeat(8);
const SIGN = 0x80;
const ABSENT = { createRevision: 0, modRevision: 0, version: 0, lease: "" } as const;

/** Runs the stateless checks. @throws Refusal */
export function requireComparison({ target, relation, bytes }: Comparison, level: number): void {
  const name = target === KEY_COUNT_TARGET && level >= SINCE.keyCounts ? "count" : TARGETS[target];
  if (!name || !RELATIONS[relation]) refuse("INVALID_ARGUMENT", "a comparison has an unknown target or relation");
  if (name === "lease") requireLease(bytes);
}

/** The comparisons of one transaction share their limits. */
export class Comparisons {
  readonly #view: Overlay;
  readonly #work: Work;
  readonly #level: number;
  #compared = 0;

  constructor(view: Overlay, { work, level }: Pick<WriteOptions, "work" | "level">) {
    this.#view = view;
    this.#work = work;
    this.#level = level;
  }

  /** @throws Refusal if they examine too many keys */
  hold(comparisons: readonly Comparison[]): boolean {
    return comparisons.every((comparison) => this.#holds(comparison));
  }

  #holds(comparison: Comparison): boolean {
    const range = scanOf(comparison);
    if (comparison.target === KEY_COUNT_TARGET)
      return isRelated(comparison.relation, this.#count(range, comparison.number + 1), comparison.number);
    const holdsFor = this.#judgeOf(comparison);
    if (range.to === `${range.from}\0`) return holdsFor(this.#view.find(range.from));
    const loadsValues = TARGETS[comparison.target] === "value";
    let holds: boolean | null = null;
    this.#view.visitCommitted(range, (key, version) => {
      this.#work.scan();
      if (loadsValues) this.#work.copyKey(key);
      if (this.#compared === TXN_COMPARED_KEYS_MAX) {
        refuse("TXN_TOO_LARGE", `the comparisons look at more than ${TXN_COMPARED_KEYS_MAX} keys of ranges`);
      }
      this.#compared += 1;
      holds = holdsFor(version);
      return holds;
    });
    return holds ?? holdsFor(null);
  }

  #count(range: Scan, most: number): number {
    let count = 0;
    this.#view.visitCommitted(range, () => {
      this.#work.scan();
      return ++count !== most;
    });
    return count;
  }

  /** The returned predicate receives null for a missing key. Strings are compared bytewise. */
  #judgeOf({ target, relation, number, bytes }: Comparison): (version: Version | null) => boolean {
    const name = TARGETS[target] ?? "value";
    if (name === "value") {
      const operand = latin1(bytes);
      return (version) => version !== null && isRelated(relation, latin1(this.#work.read(version)), operand);
    }
    if (name === "lease") {
      const ordered = this.#level >= SINCE.etcdTransactions ? signedOrder : (lease: string): string => lease;
      const operand = ordered(latin1(bytes));
      return (version) => isRelated(relation, ordered((version ?? ABSENT).lease), operand);
    }
    return (version) => isRelated(relation, (version ?? ABSENT)[name], number);
  }
}

/** Maps lease ids to strings that sort like signed 64-bit numbers. As in etcd, id 0 means no lease. */
function signedOrder(lease: string): string {
  const id = lease === "" ? NO_LEASE : lease;
  return String.fromCharCode(id.charCodeAt(0) ^ SIGN) + id.slice(1);
}

function isRelated<T extends number | string>(relation: number, left: T, right: T): boolean {
  switch (RELATIONS[relation]) {
    case "=":
      return left === right;
    case "!=":
      return left !== right;
    case "<":
      return left < right;
    default:
      return left > right;
  }
}
