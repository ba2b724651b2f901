/**
 * Statements: none takes effect twice, or after a later one of its subject, and none is overtaken without a cause
 * (protocol section 11). Judged by a model of its own, which forgets nothing when the record is cut.
 */
import { type Digest, latin1 } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../../protocol/crypto/identity.ts";
import {
  type AdministrationResult,
  decodeAdministrationResult,
  decodeUpgrade,
  type Statement,
  statementDigest,
} from "../../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../../protocol/ordering/grants.ts";
import { decodeClientLimit } from "../../../protocol/ordering/settings.ts";
import { statementOf } from "../../../server/service/administration/administration.ts";
import type { Executor } from "../../../server/service/executor.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import type { ExecutedBatch, ReplayListener } from "./replay.ts";

/** Refusals that come before a statement's content is looked at. */
const UNJUDGED = /^(the bytes are no statement|it takes the signatures|it was ordered after|its number is more than)/;

export interface StatementsOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly count?: (what: string) => void;
}

export class StatementsChecker implements ReplayListener {
  readonly #options: StatementsOptions;
  /** The statements that have used up their numbers. */
  readonly #judged = new Set<Digest>();
  readonly #numbers = new Map<string, number>();
  /** By subject, the last statement that took effect. */
  readonly #inForce = new Map<string, Statement>();
  /** The numbers of all that the record ever had. */
  readonly #recorded: number[] = [];
  /** The highest number that was used up below level 6. */
  #early = -1;

  constructor(options: StatementsOptions) {
    this.#options = options;
  }

  administered({ replies, level, executor }: ExecutedBatch): void {
    const statements = replies.flatMap(({ request, result }) => {
      const statement = statementOf(request);
      const numbered = statement && result && statement.type !== "reconfigure" && statement.type !== "list";
      return numbered ? [{ statement, result: decodeAdministrationResult(result) }] : [];
    });
    if (statements.length === 0) return;
    for (const { statement, result } of statements) this.#take(statement, result, level);
    const { first, next } = executor.governed.record;
    const at = `after instance ${executor.applied.instance}`;
    if (next !== this.#recorded.length) {
      throw new Violation(
        "statements",
        `${at} ${next} statements were recorded, but ${this.#recorded.length} were new`,
      );
    }
    const floor = Math.max(this.#early, ...this.#recorded.slice(0, first));
    for (const { statement, result } of statements) {
      const used = Math.max(floor, this.#numbers.get(this.#subjectOf(statement)) ?? -1);
      if (result.type !== "overtaken" || statement.number <= used) continue;
      throw new Violation("statements", `${at} the ${statement.type} ${statement.number} was overtaken by nothing`);
    }
    for (const statement of this.#inForce.values()) {
      if (this.#holds(statement, executor)) continue;
      throw new Violation("statements", `${at} the ${statement.type} ${statement.number} is undone by no later one`);
    }
    if (first > 0) this.#options.count?.("statements: batches with a cut record");
  }

  #take(statement: Statement, result: AdministrationResult, level: number): void {
    const { crypto, cluster, count } = this.#options;
    const { type, number, body } = statement;
    const digest = statementDigest(crypto, cluster, statement);
    const repeated = this.#judged.has(digest);
    count?.(`statements: ${repeated ? "repeated" : result.type}${level < LEVEL_6 ? " below level 6" : ""}`);
    if (repeated || result.type === "overtaken") return;
    if (result.type === "refused" && UNJUDGED.test(result.message)) return;
    if (result.type === "refused" && level >= LEVEL_6 && (type === "upgrade" || type === "invite")) return;
    const subject = this.#subjectOf(statement);
    const used = Math.max(this.#early, this.#numbers.get(subject) ?? -1);
    if (number <= used) throw new Violation("statements", `the ${type} ${number} was carried out after ${used}`);
    this.#judged.add(digest);
    this.#numbers.set(subject, number);
    if (result.type === "executed") this.#inForce.set(subject, statement);
    if (level < LEVEL_6) this.#early = number;
    const raises = type === "upgrade" && result.type === "executed";
    if ((raises ? decodeUpgrade(body) : level) >= LEVEL_6) this.#recorded.push(number);
  }

  #subjectOf(statement: Statement): string {
    const { type, body } = statement;
    if (type === "grant" || type === "revoke") return `client ${this.#clientOf(statement)}`;
    if (type === "apply") return `write ${latin1(body)}`;
    return type === "name" ? `key ${latin1(body.subarray(0, 32))}` : type;
  }

  #clientOf({ type, body }: Statement): Digest {
    return type === "grant" ? clientIdOf(this.#options.crypto, publicKeysFrom(body)) : latin1(body);
  }

  /** Whether the state is as this statement left it. */
  #holds(statement: Statement, { governed: { grants, names, maxClients } }: Executor): boolean {
    const { type, body } = statement;
    if (type === "name") return (names.get(latin1(body.subarray(0, 32))) ?? "") === latin1(body.subarray(32));
    if (type === "limit") return maxClients === decodeClientLimit(body);
    if (type !== "grant" && type !== "revoke") return true;
    const rights = grants.rightsOf(this.#clientOf(statement), 0);
    if (type === "revoke") return rights === null;
    const { read, write, expiresMs } = decodeGrant(body);
    return rights === null
      ? expiresMs !== 0
      : JSON.stringify([rights.read, rights.write]) === JSON.stringify([read, write]);
  }
}
