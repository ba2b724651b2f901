/**
 * Checks and refusals shared by the commands. A thrown `Refusal` becomes the result of the whole command (`answered`),
 * which has no effect.
 */

import type { ErrorCode } from "../../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, storeLimitsAt } from "../../../protocol/base/limits.ts";
import type { ResultOf } from "../../../protocol/store/commands.ts";
import type { StoreResult } from "../../../protocol/store/store-commands.ts";
import type { Version } from "./contract.ts";

const LEASE_BYTES = 8;

/** Not an `Error`, whose stack trace would cost several times as much as the command. */
export class Refusal {
  readonly result: StoreResult;

  constructor(result: StoreResult) {
    this.result = result;
  }
}

export function refusable<T>(execute: () => T): T | Refusal {
  try {
    return execute();
  } catch (error) {
    if (error instanceof Refusal) return error;
    throw error;
  }
}

export function answered<T>(execute: () => T): T | StoreResult {
  const answer = refusable(execute);
  return answer instanceof Refusal ? answer.result : answer;
}

export function refused(code: ErrorCode, message: string): ResultOf<"refused"> {
  return { type: "refused", code, message };
}

export function refuse(code: ErrorCode, message: string): never {
  throw new Refusal(refused(code, message));
}

/** The client retries such a command in a smaller request. */
export const REPLY_FULL: ResultOf<"refused"> = refused(
  "BUSY",
  "the results before this one fill the reply; ask again in a request of its own",
);

export const REQUEST_FULL: ResultOf<"refused"> = refused(
  "BUSY",
  "the commands before this one are all that one request may do; ask again",
);

export function keyFault(key: Uint8Array): ResultOf<"refused"> | null {
  if (key.length === 0) return refused("KEY_EMPTY", "a key must have at least one byte");
  if (key.length > KEY_BYTES_MAX) {
    return refused("KEY_TOO_LARGE", `the key has ${key.length} bytes; at most ${KEY_BYTES_MAX} are allowed`);
  }
  return null;
}

export function valueFault(value: Uint8Array, level: number): ResultOf<"refused"> | null {
  const { valueBytes } = storeLimitsAt(level);
  if (value.length <= valueBytes) return null;
  return refused("VALUE_TOO_LARGE", `the value has ${value.length} bytes; at most ${valueBytes} are allowed`);
}

/** @throws Refusal */
export function requireKey(key: Uint8Array): void {
  const fault = keyFault(key);
  if (fault) throw new Refusal(fault);
}

/** @throws Refusal */
export function requireValue(value: Uint8Array, level: number): void {
  const fault = valueFault(value, level);
  if (fault) throw new Refusal(fault);
}

/** An empty array means no lease. @throws Refusal */
export function requireLease(lease: Uint8Array): void {
  if (lease.length !== 0 && lease.length !== LEASE_BYTES)
    refuse("INVALID_ARGUMENT", "the id of a lease has eight bytes");
}

/** `condition` is the modRevision that the key must have, 0 if it must not exist, or null for none. */
export function conditionHolds(condition: number | null, present: Version | null): boolean {
  return condition === null || condition === (present?.modRevision ?? 0);
}

export function conflict(present: Version | null): ResultOf<"conflict"> {
  return { type: "conflict", modRevision: present?.modRevision ?? 0 };
}
