/** The deadline of a call, from its `grpc-timeout` header. It holds even if the client stalls and never cancels. */
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { EtcdError } from "./errors.ts";

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };
/** Timers cannot wait for more than 24 days. */
const STEP_MS_MAX = 24 * 3_600_000;

/** Null without the header. @throws EtcdError with `invalidCode`, which differs between gRPC and JSON */
export function timeoutMsOf(header: string | string[] | undefined, invalidCode: number): number | null {
  if (header === undefined) return null;
  const [, count, unit = ""] = /^(\d+)(.)$/.exec(String(header)) ?? [];
  const unitMs = UNIT_MS[unit];
  if (unitMs === undefined)
    throw new EtcdError(invalidCode, `invalid grpc-timeout ${JSON.stringify(header)}; write it like 5S or 500m`);
  return Number(count) * unitMs;
}

/** With a timeout of 0, `expire` runs at once, so that the call does not begin. */
export function startDeadline(clock: Pick<Clock, "after">, timeoutMs: number, expire: () => void): Scheduled {
  let timer: Scheduled | undefined;
  const wait = (leftMs: number): void => {
    if (leftMs <= 0) expire();
    else timer = clock.after(Math.min(leftMs, STEP_MS_MAX), () => wait(leftMs - STEP_MS_MAX));
  };
  wait(timeoutMs);
  return { cancel: () => timer?.cancel() };
}
