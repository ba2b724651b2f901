/** Converts the results of the key-value service to values and errors for callers. */

import { decoded, type ErrorCode, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { asResult, JsonForm } from "../../protocol/base/json-form.ts";
import { encodeResult, NO_COMMAND } from "../../protocol/store/commands.ts";
import { rewordAdvice } from "../../protocol/store/refusal-messages.ts";
import {
  decodeStoreCommand,
  decodeStoreResult,
  levelOfCommand,
  NO_OPERATION,
  type StoreCommand,
  type StoreResult,
  type StoreResultOf,
} from "../../protocol/store/store-commands.ts";
import { ConflictError, MEANS_ABSENT } from "./errors.ts";
import type { Deleted, Swap, Written } from "./kv-types.ts";

/** The refusal codes that are passed through. Any other code is reported as REFUSED. */
const REFUSAL_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  "INVALID_ARGUMENT",
  "KEY_EMPTY",
  "KEY_TOO_LARGE",
  "VALUE_TOO_LARGE",
  "REQUEST_TOO_LARGE",
  "DECODE_FAILED",
  "STORAGE_FULL",
  "NOT_PERMITTED",
  "BUSY",
  "QUOTA_EXCEEDED",
  "HISTORY_FULL",
  "FUTURE_REVISION",
  "DUPLICATE_KEY",
  "TXN_TOO_LARGE",
  "LEASE_NOT_FOUND",
  "LEASE_EXISTS",
  "KEY_EXISTS",
  "NOT_AN_INTEGER",
  "OUT_OF_RANGE",
]);

/** @throws QuorateError DECODE_FAILED */
export function readResult(bytes: Uint8Array): StoreResult {
  const result = decoded(() => decodeStoreResult(bytes));
  if (isRejection(result)) throw unexpected(`an unreadable result (${result.code})`, NOT_THE_STORE);
  return result;
}

/** @throws QuorateError the code of the refusal, if the result has another type */
export function requireResult<T extends StoreResult["type"]>(type: T, result: StoreResult): StoreResultOf<T> {
  if (result.type !== type) throw refusal(result);
  return result as StoreResultOf<T>;
}

const NOT_THE_STORE = ", or does this cluster run a service other than the key-value store";

export function unexpected(what: string, orElse = ""): QuorateError {
  const doubt = `do client and servers have the same version${orElse}?`;
  return new QuorateError("DECODE_FAILED", `the cluster answered ${what}; ${doubt}`);
}

/**
 * A cluster reports a command from a higher level as malformed. This function reports the real reason instead.
 * @throws QuorateError LEVEL_TOO_LOW
 */
export function atLevel(command: StoreCommand, result: StoreResult): StoreResult {
  if (result.type !== "refused" || (result.message !== NO_COMMAND.message && result.message !== NO_OPERATION))
    return result;
  const level = levelWithOperations(command);
  if (level === 0) return result;
  throw levelTooLow(level);
}

function levelWithOperations(command: StoreCommand): number {
  const operations = command.type === "txn" ? [...command.success, ...command.failure] : [];
  return Math.max(levelOfCommand(command), ...operations.map((each) => levelWithOperations(decodeStoreCommand(each))));
}

export function levelTooLow(needed: number): QuorateError {
  const message = `the cluster is below level ${needed}, which this call needs; raise it with kv view upgrade`;
  return new QuorateError("LEVEL_TOO_LOW", message, { needed });
}

/** The error for a refusal, or for a result that does not fit the command. */
export function refusal(result: StoreResult): QuorateError {
  if (result.type === "compacted") {
    const message = `the revision has been compacted; the oldest readable revision is ${result.oldest}`;
    return new QuorateError("COMPACTED", message, { oldest: BigInt(result.oldest) });
  }
  if (result.type !== "refused") return unexpected(`"${result.type}" to another command`, NOT_THE_STORE);
  const { code } = result;
  const message = rewordAdvice(result.message);
  if (REFUSAL_CODES.has(code)) return new QuorateError(code as ErrorCode, message);
  return new QuorateError("REFUSED", `${message} (${code})`, { reason: code });
}

/** Returns a function that accepts only results of this type. */
export function expected<T extends StoreResult["type"]>(type: T): (result: StoreResult) => StoreResultOf<T> {
  return (result) => requireResult(type, result);
}

/** An undefined `ifRevision` may have been meant as no condition, so the message says what it means. */
function conflictOf({ modRevision }: StoreResultOf<"conflict">, command?: StoreCommand): ConflictError {
  if (!command || !("ifRevision" in command) || command.ifRevision !== 0) return new ConflictError(BigInt(modRevision));
  const why = `${MEANS_ABSENT}the key must not exist`;
  return new ConflictError(BigInt(modRevision), `the condition failed: ${why}, but it is at revision ${modRevision}`);
}

export function writtenOf(result: StoreResult, command?: StoreCommand): Written {
  if (result.type === "conflict") throw conflictOf(result, command);
  if (result.type !== "written") throw refusal(result);
  // Not `asResult`, whose copy would cost a batched put 1% more.
  const written = new JsonForm() as JsonForm & Record<keyof Written, bigint>;
  written.revision = BigInt(result.modRevision);
  written.createRevision = BigInt(result.createRevision);
  written.version = BigInt(result.version);
  return written;
}

export function deletedOf(result: StoreResult, command?: StoreCommand): Deleted {
  if (result.type === "conflict") throw conflictOf(result, command);
  if (result.type !== "deleted" && result.type !== "absent") throw refusal(result);
  return asResult({ deleted: result.type === "deleted", revision: BigInt(result.revision) });
}

export function casResultOf(result: StoreResult): Swap {
  if (result.type !== "written" && result.type !== "conflict") throw refusal(result);
  return asResult({ swapped: result.type === "written", revision: BigInt(result.modRevision) });
}

/** The encoded prefix of the refusal for a result that did not fit in the reply. */
const CROWDED_OUT = encodeResult({ type: "refused", code: "BUSY", message: "" }).slice(0, -1);

/** Whether this result was dropped because earlier results of the same request filled the reply. */
export function crowdedOut(bytes: Uint8Array): boolean {
  return bytes[0] === CROWDED_OUT[0] && CROWDED_OUT.every((byte, index) => bytes[index] === byte);
}
