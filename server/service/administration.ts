/**
 * Executes administrators' statements (protocol sections 2 and 7), after checking their signatures, their validity at
 * agreed time, and that they are new. Every replica checks with the same implementation and the same administrators, so
 * the results are equal.
 *
 * Invariants:
 * 1. A statement is executed at most once, because the numbers of executed statements rise.
 * 2. No statement is executed after one with a higher number.
 * 3. The newest executed statement gets the same answer again, so a client can ask for a lost reply.
 *
 * Statements bypass the client table. Any client may send one: the signatures show that it is genuine, and its number
 * that it is new.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { HARDENING_LEVEL } from "../../protocol/base/levels.ts";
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

/** Gets a statement that has passed all checks. Its number is used up even if it is refused here. */
export type CarryOut = (statement: Statement, place: BatchPlace) => AdministrationResult;

/** The newest executed statement. A LIST does not count, because it changes nothing. */
interface Judged {
  readonly number: number;
  readonly digest: Digest;
  readonly result: Uint8Array;
}

export interface AdministrationOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly administrators: () => Administrators;
  readonly carryOut: CarryOut;
  readonly level: () => number;
}

export class Administration {
  readonly #options: AdministrationOptions;
  #newest: Judged | null = null;
  #dirty = false;

  constructor(options: AdministrationOptions) {
    this.#options = options;
  }

  /** Of the newest executed statement, or 0. */
  get number(): number {
    return this.#newest?.number ?? 0;
  }

  /** Null if the request has no statement of the level in force. */
  statementIn(request: Request): SignedStatement | null {
    const signed = statementOf(request);
    if (signed === null) return null;
    return this.#options.level() < (signed.attached ? HARDENING_LEVEL : levelOfStatement(signed.type)) ? null : signed;
  }

  execute(request: Request, place: BatchPlace): Uint8Array {
    const signed = this.statementIn(request);
    // Replicas check a batch's upgrade mark before they execute it, so an UPGRADE without the mark is no statement,
    // also at level 0.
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
   * Whether enough administrators signed. Synchronous, because statements are rare. The result is the same at every
   * level and on every version of Node.js (decision 045).
   */
  proven(signed: SignedStatement): boolean {
    const { crypto, cluster, administrators } = this.#options;
    return isAdministered(crypto, cluster, signed, administrators());
  }

  /**
   * The answer to a statement whose number is not above the newest executed one; null if it must be ordered. The answer
   * changes only to `overtaken`, when a newer statement is executed. Changes nothing.
   */
  lookup(request: Request): Uint8Array | null {
    const signed = this.statementIn(request);
    return signed && this.#settled(signed);
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    const number = reader.u53();
    const digest = reader.rawLatin1(32) as Digest;
    const result = Uint8Array.from(reader.bytes(STATEMENT_BODY_BYTES_MAX));
    reader.end();
    this.#newest = { number, digest, result };
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty || this.#newest === null) return;
    const { number, digest, result } = this.#newest;
    state.set(ADMINISTRATION_KEY, new Writer(256).u53(number).rawLatin1(digest).bytes(result).view());
    this.#dirty = false;
  }

  #digestOf(statement: Statement): Digest {
    return this.#options.crypto.sha256(statementBytes(this.#options.cluster, statement));
  }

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

export function statementOf(request: Request): SignedStatement | null {
  const [command] = request.commands;
  if (request.kind !== "administer" || command === undefined) return null;
  const signed = decoded(() => decodeSignedStatement(command));
  return isRejection(signed) ? null : signed;
}
