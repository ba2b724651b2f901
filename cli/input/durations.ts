/**
 * The one parser for durations, so that all options take the same forms: `90`, `500ms`, `1.5h`, `1h30m`, `7d`. Options
 * differ only in their range, and in the unit of the result.
 */
import { InvalidArgumentError } from "commander";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";

const DAY_MS = 86_400_000;
/** `ms` comes before `m`, so that the patterns match it first. */
const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: DAY_MS, w: 7 * DAY_MS, y: 365 * DAY_MS } as const;
type Unit = keyof typeof UNIT_MS;

const AMOUNT = String.raw`\d+(?:\.\d+)?`;
const PART = `(${AMOUNT})(${Object.keys(UNIT_MS).join("|")})`;

export const DURATION_NOTE =
  "A duration is a number of seconds, or has units: 500ms, 30s, 1.5h, 1h30m, 7d, 2w, 1y (365 days).";

interface DurationRange {
  readonly min: string;
  readonly max: string;
  /** The unit of a number that has none; seconds by default. */
  readonly bare?: Unit;
}

type Parser = (text: string) => number;

/** Sums in the unit of the result, because a large number of seconds is not exact in milliseconds. */
function amountIn(text: string, unit: Unit, bare: Unit = "s"): number {
  const spelled = new RegExp(`^${AMOUNT}$`).test(text) ? text + bare : text;
  if (!new RegExp(`^(?:${PART})+$`).test(spelled))
    throw new InvalidArgumentError("Expected a duration such as 500ms, 30s, 10m, 1h30m or 7d.");
  return spelled
    .matchAll(new RegExp(PART, "g"))
    .reduce((sum, [, amount, name]) => sum + Number(amount) * (UNIT_MS[name as Unit] / UNIT_MS[unit]), 0);
}

function parserOf(unit: Unit, { min, max, bare }: DurationRange): Parser {
  return (text) => {
    const amount = amountIn(text.trim(), unit, bare);
    if (amount >= amountIn(min, unit) && amount <= amountIn(max, unit)) return amount;
    throw new InvalidArgumentError(`It must be from ${min} to ${max}.`);
  };
}

export function millisecondsIn(range: DurationRange): Parser {
  const parse = parserOf("ms", range);
  return (text) => Math.round(parse(text));
}

/** Refuses a fraction of a second, because rounding it would change a TTL or a limit unnoticed. */
export function wholeSecondsIn(range: DurationRange): Parser {
  const parse = parserOf("s", range);
  return (text) => {
    const seconds = parse(text);
    // In floating point, 1.1h is not exactly 3960 seconds.
    if (Math.abs(seconds - Math.round(seconds)) < 1e-4) return Math.round(seconds);
    throw new InvalidArgumentError("It must be whole seconds.");
  };
}

/** A timer overflows after 24.8 days, and some waits are a multiple of the option. */
export const WAIT_MAX = "7d";

/** A timeout, a wait or an interval. */
export const parseDurationMs: Parser = millisecondsIn({ min: "1ms", max: WAIT_MAX });

/** How long others can sign. */
export const parseValidityMs: Parser = millisecondsIn({ min: "1ms", max: "30d" });

/** Returns seconds. */
export const parseTtl: Parser = wholeSecondsIn({ min: `${LEASE_SECONDS_MIN}s`, max: `${LEASE_SECONDS_MAX}s` });
