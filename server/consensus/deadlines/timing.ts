/** The longest wait of a correct client (docs/concepts/guarantees.md, "The longest wait"). */

/** Request timeouts that one faulty leader can cost a small request. */
const WAIT_TIMEOUTS = 14;
/** The client's resends, and the STATUS messages that show a replica that it is behind. */
const WAIT_MARGIN_US = 3_000_000;

/** For a small request on fast links, with few accounts. `transferUsMax` is M. */
export function longestWaitUs(
  f: number,
  { timeoutUs, transferUsMax }: Record<"timeoutUs" | "transferUsMax", number>,
): number {
  return f * (WAIT_TIMEOUTS * timeoutUs + transferUsMax) + WAIT_MARGIN_US;
}
