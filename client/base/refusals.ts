/**
 * Gives refusals typed details. The replicas of all levels agree only on a code and a text, so the details come from
 * that text (protocol/store/refusal-messages.ts).
 */
import { QuorateError, recognizeAcrossCopies } from "../../protocol/base/errors.ts";
import type { RuleKind } from "../../protocol/governance/rules.ts";
import { parseRefusal } from "../../protocol/store/refusal-messages.ts";
import type { StoreCommand } from "../../protocol/store/store-commands.ts";
import { textOfKey } from "./arguments.ts";

/** Why the cluster has refused a call. A field is null if it does not apply. */
export interface Refusal {
  /**
   * - "taken": another party owns the key, or it exists under a rule of kind `append`.
   * - "missing-right": the client may not read or write the key.
   * - "needs-proposal": only the administrators together may make this change.
   * - "no-party": the client belongs to no party.
   * - "quota": the party has used up its quota, or its share of leases or of the history.
   */
  readonly reason: "taken" | "missing-right" | "needs-proposal" | "no-party" | "quota" | "other";
  /**
   * The whole key, with the prefix of its namespace. Null for a range, and for a key above 100 characters in a
   * transaction.
   */
  readonly key: string | null;
  /** The rule that forbids the change. Its prefix is cut off after 100 characters. */
  readonly rule: { readonly kind: RuleKind; readonly prefix: string } | null;
  /** The party that owns the key. */
  readonly owner: string | null;
  /** The right that the client lacks. */
  readonly right: "read" | "write" | null;
  /** The quota that the write would exceed. */
  readonly quota: {
    readonly party: string;
    readonly usedBytes: number;
    readonly quotaBytes: number;
    readonly neededBytes: number;
  } | null;
}

/**
 * Rights, rules or quotas forbid the call. Codes: NOT_PERMITTED, QUOTA_EXCEEDED, HISTORY_FULL. Its `name` is
 * "QuorateError".
 */
export class RefusedError extends QuorateError {
  /** The typed details. */
  readonly refusal: Refusal;

  /** @internal */
  constructor({ code, message, detail, cause }: QuorateError, refusal: Refusal) {
    super(code, message, detail, cause);
    this.refusal = refusal;
  }
}
recognizeAcrossCopies(RefusedError, "RefusedError");

/** Returns a `RefusedError` for a refusal of `command`, and any other error unchanged. */
export function withRefusal(error: unknown, command: StoreCommand): unknown {
  if (!(error instanceof QuorateError) || !["NOT_PERMITTED", "QUOTA_EXCEEDED", "HISTORY_FULL"].includes(error.code))
    return error;
  const refusal = parseRefusal(error) as Refusal;
  const inner = command.type === "stamped" ? command.command : command;
  return new RefusedError(error, "key" in inner ? { ...refusal, key: textOfKey(inner.key) } : refusal);
}
