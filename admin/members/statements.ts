/** Shared code for administrators' statements: required signers, sending, and results (protocol sections 2 and 7). */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import { unexpected } from "../../client/base/results.ts";
import type { Session } from "../../client/session/session.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, type ErrorCode, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { parseRefusalCode } from "../../protocol/membership/next-view.ts";
import { addressIn, decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import {
  type AdministrationResult,
  decodeAdministrationResult,
  encodeSignedStatement,
  type SignedStatement,
  signStatement,
} from "../../protocol/ordering/administration.ts";
import { decodeListingPage } from "../../protocol/ordering/grants.ts";
import { administers, type View } from "../../protocol/ordering/view.ts";
import { type AdministratorKey, signWith } from "../signers/signer.ts";

/** Higher than every client's id, so that a LIST from here has no clients. */
const LAST_ID = latin1(new Uint8Array(32).fill(0xff));
const LIST_VALID_MS = 60_000;

/** A statement's number is the time in microseconds, and above the `highest` that is known to be used. */
export function nextNumber(nowMs: number, highest = 0): number {
  return Math.max(Math.floor(nowMs * 1_000), highest + 1);
}

export function areAdministrators(view: View, given: readonly Pick<Identity, "signKey">[]): boolean {
  return given.every(({ signKey }) => administers(view, signKey));
}

/**
 * Requires at least `least` keys, all belonging to administrators. `least` is 1 if others will sign the
 * statement elsewhere.
 * @throws QuorateError NOT_ADMINISTRATOR
 */
export function requireAdministrators(
  view: View,
  given: readonly Pick<Identity, "signKey">[],
  { least = view.administratorThreshold, cause }: { readonly least?: number; readonly cause?: unknown } = {},
): void {
  const count = new Set(given.map(({ signKey }) => latin1(signKey))).size;
  if (count < least || !areAdministrators(view, given)) throw notAdministrators(view, given, cause);
}

export function notAdministrators(
  view: View,
  given: readonly Pick<Identity, "signKey">[],
  cause?: unknown,
): QuorateError {
  const need = view.administratorThreshold;
  const keys = new Map(given.map((identity) => [latin1(identity.signKey), identity]));
  const strange = [...keys.values()].filter((identity) => !areAdministrators(view, [identity])).length;
  const which =
    strange === 0 ? "" : `, and ${strange} of them ${strange === 1 ? "does" : "do"} not belong to an administrator`;
  const message = `${need} of the cluster's administrators must sign; keys given: ${keys.size}${which}`;
  const todo =
    strange === 0 && keys.size > 0
      ? "add --propose, so that the others can approve it, or specify more key files with --admin-key"
      : "specify the administrators' key files with --admin-key (kv view show -o json lists their public keys)";
  return new QuorateError("NOT_ADMINISTRATOR", `${message}; ${todo}`, { have: keys.size, need }, cause);
}

/**
 * @throws QuorateError NOT_ADMINISTRATOR, BUSY (another statement came first), the reason of a refusal, and the errors
 * of `Session.administer`
 */
export async function submitStatement(
  session: Session,
  signed: SignedStatement,
  { timeoutMs, signal }: WaitOptions,
): Promise<Exclude<AdministrationResult, { type: "refused" | "overtaken" }>> {
  const counted = (error: unknown): unknown => {
    if (!(error instanceof QuorateError && error.code === "NOT_ADMINISTRATOR")) return error;
    const keys = signed.signatures.map(({ key }) => ({ signKey: key }));
    return notAdministrators(session.chain.newest, keys, error);
  };
  const movesTo = signed.type === "reconfigure" ? addressIn(decodeReconfiguration(signed.body).change) : null;
  const bytes = await session
    .administer(encodeSignedStatement(signed), { timeoutMs, signal }, movesTo)
    .catch((error: unknown) => {
      throw counted(error);
    });
  const result = decoded(() => decodeAdministrationResult(bytes));
  if (isRejection(result)) throw unexpected(`an unreadable result (${result.code})`);
  switch (result.type) {
    case "executed":
    case "listed":
      return result;
    case "refused": {
      const reason = parseRefusalCode(result.message);
      throw counted(new QuorateError(result.code as ErrorCode, `the change is refused: ${result.message}`, { reason }));
    }
    case "overtaken": {
      const message =
        "another administrator's change was applied first, so yours was not; check the result, then try again";
      throw new QuorateError("BUSY", message, { outcome: "not-executed" });
    }
    default:
      return assertNever(result);
  }
}

/** The highest number that is used up. @throws the errors of `submitStatement` */
export async function readHighest(
  session: Session,
  { crypto, keys }: { readonly crypto: Crypto; readonly keys: readonly AdministratorKey[] },
  wait: WaitOptions,
): Promise<number> {
  const notAfterMs = Math.ceil(session.clusterMs + wait.timeoutMs + LIST_VALID_MS);
  const list = { ...encodeStep("list", LAST_ID), number: 0, notAfterMs };
  const signed = await signWith(crypto, keys, (by) => signStatement(session.chain.newest.cluster, list, by));
  const result = await submitStatement(session, signed, wait);
  const page = result.type === "listed" ? decoded(() => decodeListingPage(result.page)) : null;
  if (page === null || isRejection(page)) throw unexpected("an unreadable list");
  return page.number;
}
