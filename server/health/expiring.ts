/** The clients whose rights expire soon, for the status and the metrics. */
import { hex } from "../../protocol/base/bytes.ts";
import { EXPIRING_SHOWN, EXPIRY_WARNING_MS, type ReportedStatus } from "../../protocol/status.ts";
import type { Executor } from "../service/executor.ts";

/** Clients that administrators granted come first, so that a party cannot hide them behind its own. */
export function expiringIn(
  { governed: { grants, names } }: Executor,
  nowMs: number,
): NonNullable<ReportedStatus["expiring"]> {
  const all = grants.expiring(nowMs, EXPIRY_WARNING_MS);
  const isAdded = ({ client }: (typeof all)[number]): number => Number(grants.parentOf(client) !== null);
  const first = all.sort((a, b) => isAdded(a) - isAdded(b)).slice(0, EXPIRING_SHOWN);
  return {
    count: all.length,
    first: first.map(({ client, expiresMs }) => ({ client: hex(client), name: names.get(client), expiresMs })),
  };
}
