/**
 * Gives agreement random answers to all that it asks of the queue and of policy (server/consensus/agreement/policy.ts),
 * and suspects leaders at random. The two trusted answers may miss, but never lie.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { HistorySource, Policy } from "../../server/consensus/agreement/policy.ts";
import { OrderingPolicy } from "../../server/consensus/policy/ordering-policy.ts";
import { Suspicion } from "../../server/consensus/suspicion/suspicion.ts";
import { CatchUp } from "../../server/recovery/catch-up.ts";
import type { Random } from "./random.ts";

/** Wholly random answers decide little, so in some runs a part of them is real. */
const RANDOM_SHARES = [0.05, 0.3, 1];
const MISS_CHANCES = [0.02, 0.3];
const TIME_ERRORS_MS = [1, 1, 100, 3_000];

/** Affects every core in this process during `run`. */
export function withRandomPolicy(random: Random, run: () => void): void {
  const share = random.pick(RANDOM_SHARES);
  const missChance = random.pick(MISS_CHANCES);
  const { authenticate, lookUp, planBatch } = OrderingPolicy.prototype;
  /** Every digest that any replica has asked about or planned, also those of forged and decided requests. */
  const digests = ["\0".repeat(32) as Digest];
  const pickDigest = () => digests.at(-1 - random.below(Math.min(digests.length, 64))) as Digest;
  const policy: Policy = {
    authenticate(request, envelope) {
      return random.chance(missChance) ? "unproven" : authenticate.call(this, request, envelope);
    },
    lookUp(digest) {
      digests.push(digest);
      return random.chance(missChance) ? undefined : lookUp.call(this, digest);
    },
    guessDigest: pickDigest,
    isTimely: () => random.chance(0.7),
    executionLagMax: () => random.pick([-1, 0, 1, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]),
    isBatchDue: () => random.chance(0.5),
    wantsEarly: () => random.chance(0.5),
    isEarlyBatchDue: () => random.chance(0.5),
    planBatch(undecided) {
      const real = planBatch.call(this, undecided);
      const errorMs = random.pick(TIME_ERRORS_MS);
      digests.push(...real.digests);
      return {
        timestampMs: real.timestampMs + random.below(2 * errorMs) - errorMs,
        elapsedMs: random.chance(0.5) ? undefined : random.below(errorMs),
        digests: [...new Set(Array.from({ length: random.below(9) }, pickDigest))],
      };
    },
    timeoutUs: () => random.pick([0, random.below(1_000_000), Number.POSITIVE_INFINITY]),
    mayRepeat: () => random.chance(0.5),
  };
  const history: HistorySource = { anchor() {}, historyAt() {}, abstains: () => random.chance(0.5) };
  const suspicion: Partial<Suspicion> = { verdict: () => (random.chance(0.1) ? "SLOW_LEADER" : null) };
  const undo: (() => void)[] = [];
  const replace = (target: object, answers: object): void => {
    for (const [name, answer] of Object.entries(answers)) {
      const real = Reflect.get(target, name);
      undo.push(() => Reflect.set(target, name, real));
      Reflect.set(target, name, function (this: unknown, ...args: unknown[]) {
        return (random.chance(share) ? answer : real).apply(this, args);
      });
    }
  };
  replace(OrderingPolicy.prototype, policy);
  replace(CatchUp.prototype, history);
  replace(Suspicion.prototype, suspicion);
  try {
    run();
  } finally {
    for (const step of undo) step();
  }
}
