/** The audit log of changes, with the descriptions that approvers see. */
import { hex } from "../protocol/base/bytes.ts";
import type { LogEntry } from "./reads/reads.ts";
import { describeStatement } from "./review/describe.ts";
import type { Description } from "./review/description.ts";

/** A statement that the cluster has executed or refused. */
export interface LoggedChange {
  readonly instance: number;
  /** The cluster's time, in milliseconds since 1970. */
  readonly timestampMs: number;
  readonly number: number;
  readonly notAfterMs: number;
  readonly description: Description;
  /** Keys in hexadecimal digits, with the names that they have now. */
  readonly signers: readonly { readonly key: string; readonly name: string | null }[];
  /** Why the statement was refused, or null. */
  readonly refusal: string | null;
}

/** A page of the changes that administrators have made. */
export interface ChangeLog {
  /** Newest first. */
  readonly entries: readonly LoggedChange[];
  /** Pass this as `before` to get the next page. Null on the last page. */
  readonly before: number | null;
  /**
   * Why older statements are missing from the log, or null if it is complete. `cut`: the oldest were dropped for space.
   * `before-level-6`: lower levels keep no log. Membership changes are never missing.
   */
  readonly missing: "cut" | "before-level-6" | null;
}

export function loggedChange(context: Parameters<typeof describeStatement>[0], entry: LogEntry): LoggedChange {
  const { instance, timestampMs, statement, result } = entry;
  const { warnings: _, ...description } = describeStatement(context, statement);
  const signers = statement.signatures.map(({ key }) => ({ key: hex(key), name: context.names.get(hex(key)) ?? null }));
  return {
    instance,
    timestampMs,
    number: statement.number,
    notAfterMs: statement.notAfterMs,
    // Omit notes and faults, which apply only to changes that are not executed yet.
    description: { ...description, notes: [], fault: null },
    signers: signers.sort((a, b) => ((a.name ?? a.key) < (b.name ?? b.key) ? -1 : 1)),
    refusal: result.type === "refused" ? result.message : null,
  };
}
