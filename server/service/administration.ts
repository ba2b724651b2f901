/**
 * Executes the statements of administrators (protocol sections 2 and 7). Before that, it checks three things: the administrators'
 * signatures, whether the statement is still valid at the agreed time of the batch, and whether it was executed before. The results are
 * equal on every replica, because every replica checks the signatures with the same implementation and for the same administrators.
 *
 * Invariants:
 * 1. A statement is executed at most once, because each executed statement must have a higher number than the one before it.
 * 2. No statement is executed after one with a higher number.
 * 3. If the newest executed statement is sent again, it gets the same answer. So a client can ask for a lost reply.
 *
 * The client table is not used for statements. Any client may send a statement: the signatures show that it is genuine, and its number
 * shows whether it is new.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { STATEMENT_AHEAD_MS_MAX, STATEMENT_BODY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type {
  AdministrationResult,
  Administrators,
  SignedStatement,
  Statement,
} from "../../protocol/ordering/administration.ts";
import {
  administrationRefused,
  decodeSignedStatement,
  encodeAdministrationResult,
  isAdministered,
  statementBytes,
} from "../../protocol/ordering/administration.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { BatchPlace } from "./client-records.ts";
import { levelOfStatement } from "./settings.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export const ADMINISTRATION_KEY = `${META_SPACE}administration`;

/**
 * Carries out a statement. The caller has already checked that the administrators signed the statement, that it is still valid, and that it
 * is new. If this function refuses the statement, the number of the statement still counts as used.
 */
export type CarryOut = (statement: Statement, place: BatchPlace) => AdministrationResult;

/** The newest statement that was executed, and its result. LIST statements are not remembered here, because they change nothing. */
interface Judged {
  readonly number: number;
  /** Digest of the signed statement. */
  readonly digest: Digest;
  readonly result: Uint8Array;
}

export interface AdministrationOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  /** The administrators in force at the instance that is being executed. */
  readonly administrators: () => Administrators;
  readonly carryOut: CarryOut;
  /** The level in force (protocol/base/levels.ts). */
  readonly level: () => number;
}

export class Administration {
  readonly #options: AdministrationOptions;
  #newest: Judged | null = null;
  #dirty = false;

  constructor(options: AdministrationOptions) {
    this.#options = options;
  }

  /** The number of the newest executed statement, or 0 if there was none. */
  get number(): number {
    return this.#newest?.number ?? 0;
  }

  /**
   * Returns the statement in a request. Returns null if there is none, or if its type exists only at a higher level than the one in force.
   */
  statementIn(request: Request): SignedStatement | null {
    const signed = statementOf(request);
    return signed && this.#options.level() < levelOfStatement(signed.type) ? null : signed;
  }

  /** Checks the statement of an `administer` request and, if it is valid and new, carries it out. Returns the bytes of its result. */
  execute(request: Request, place: BatchPlace): Uint8Array {
    const signed = this.statementIn(request);
    // An UPGRADE is valid only in a batch that is marked as an upgrade, because a replica checks this mark before it executes the batch. In
    // any other batch, an UPGRADE is refused like bytes that are not a statement. This is so at level 0, too.
    if (signed === null || (signed.type === "upgrade" && !place.upgrades)) {
      return answer(administrationRefused("INVALID_ARGUMENT", "the bytes are no statement"));
    }
    if (!this.proven(signed)) {
      const message = "it takes the signatures of this cluster's administrators, as many as its threshold says";
      return answer(administrationRefused("NOT_ADMINISTRATOR", message));
    }
    const known = this.#settled(signed);
    if (known) return known;
    const refusal = this.#untimely(signed, place.timestampMs);
    if (refusal) return answer(refusal);
    const result = answer(this.#options.carryOut(signed, place));
    if (signed.type === "list") return result;
    this.#newest = { number: signed.number, digest: this.#digestOf(signed), result };
    this.#dirty = true;
    return result;
  }

  /**
   * Returns true if enough administrators signed the statement. The check is synchronous, because statements are rare. Its result is the
   * same at every level and on every version of Node.js (decision 045).
   */
  proven(signed: SignedStatement): boolean {
    const { crypto, cluster, administrators } = this.#options;
    return isAdministered(crypto, cluster, signed, administrators());
  }

  /**
   * Returns the answer to a statement that was executed before, or whose number is not above that of the newest executed statement. Returns
   * null if the statement must be ordered. A later call gives the same answer, with one exception: when a newer statement has been
   * executed, the answer to this statement becomes `overtaken`. Changes nothing.
   */
  lookup(request: Request): Uint8Array | null {
    const signed = this.statementIn(request);
    return signed && this.#settled(signed);
  }

  /** Loads the stored entry with the newest statement. @throws Malformed if its bytes are invalid */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    const number = reader.u53();
    const digest = reader.rawLatin1(32) as Digest;
    const result = Uint8Array.from(reader.bytes(STATEMENT_BODY_BYTES_MAX));
    reader.end();
    this.#newest = { number, digest, result };
  }

  /** Writes all changes since the last call into the state. */
  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty || this.#newest === null) return;
    const { number, digest, result } = this.#newest;
    state.set(ADMINISTRATION_KEY, new Writer(256).u53(number).rawLatin1(digest).bytes(result).view());
    this.#dirty = false;
  }

  #digestOf(statement: Statement): Digest {
    return this.#options.crypto.sha256(statementBytes(this.#options.cluster, statement));
  }

  /**
   * Returns the answer to a statement that must not be executed: either it was the last statement that was executed, or its number is not
   * above the number of that statement. Returns null for any other statement.
   */
  #settled(signed: SignedStatement): Uint8Array | null {
    const newest = this.#newest;
    if (newest === null || signed.type === "list" || signed.number > newest.number) return null;
    return this.#digestOf(signed) === newest.digest ? newest.result : OVERTAKEN;
  }

  #untimely({ type, number, notAfterMs }: Statement, nowMs: number): AdministrationResult | null {
    if (notAfterMs < nowMs) {
      return administrationRefused("DEADLINE", "it was ordered after the time it was to be valid until; sign it again");
    }
    if (type !== "list" && number > (nowMs + STATEMENT_AHEAD_MS_MAX) * 1000) {
      const message =
        "its number is more than an hour ahead of the cluster's time; is the administrator's clock right?";
      return administrationRefused("INVALID_ARGUMENT", message);
    }
    return null;
  }
}

const answer = (result: AdministrationResult): Uint8Array => new Uint8Array(encodeAdministrationResult(result));

const OVERTAKEN = answer({ type: "overtaken" });

/** Returns the statement in an `administer` request, or null if there is none. */
export function statementOf(request: Request): SignedStatement | null {
  const [command] = request.commands;
  if (request.kind !== "administer" || command === undefined) return null;
  const signed = decoded(() => decodeSignedStatement(command));
  return isRejection(signed) ? null : signed;
}
