/**
 * Reads names, clients, the audit log and the outcomes of administrators' statements (protocol section 11). Each page
 * comes from a quorum of matching answers and has its own timeout. Pages are read sequentially, so a long list is not a
 * snapshot.
 */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import type { ClientList } from "../../client/base/client-rights.ts";
import type { CallOptions } from "../../client/base/kv-types.ts";
import type { Session } from "../../client/session/session.ts";
import { bytesOf } from "../../protocol/base/bytes.ts";
import { invalidArgument } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { PROPOSERS_READ, type Proposer } from "../../protocol/governance/proposers.ts";
import {
  PRESENT_READ,
  type PresentPage,
  type PresentQuestion,
  RECORD_PAGE_MAX,
  RECORD_READ,
  type Read,
  type StatementVerdict,
  VERDICTS_MAX,
  VERDICTS_READ,
} from "../../protocol/governance/reads.ts";
import { decodeRecordEntry, type RecordEntry, subjectOf } from "../../protocol/governance/record.ts";
import { USAGE_READ, type UsagePage, type UsageQuestion } from "../../protocol/governance/usage-read.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import {
  decodeAdministrationResult,
  decodeSignedStatement,
  type Statement,
  statementDigest,
} from "../../protocol/ordering/administration.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import type { Access } from "../review/access-state.ts";
import { AccessReads } from "./access-reads.ts";
import { type Asking, equalAnswer } from "./equal-answers.ts";
import { type SettledPresent, settlePresent, settleProposers, settleUsage } from "./settling.ts";

const LOG_ENTRIES = 100;
const UNNUMBERED = new Set<Statement["type"]>(["reconfigure", "invite", "list"]);

/**
 * The outcome of a statement.
 * - `open`: nothing has used up its number. It may still have expired, or lack signatures.
 * - `executed`, `refused`: it was ordered, with this result.
 * - `overtaken`: it was not executed, and never will be.
 * - `forgotten`: it never will be executed, and whether it was is not known. Below level 6, only the newest statement
 *   is remembered.
 */
export type Outcome =
  | { readonly state: "open" | "executed" | "overtaken" | "forgotten" }
  | { readonly state: "refused"; readonly code: string; readonly message: string };

export interface Outcomes {
  readonly level: number;
  /** The highest statement number used so far, or 0. */
  readonly highest: number;
  /** The outcomes, in the order of the given statements. */
  readonly statements: readonly Outcome[];
}

/** A statement that the cluster has ordered, with its signatures and its result. */
export interface LogEntry extends RecordEntry {
  /** For a membership change, the id of the resulting view. Otherwise null. */
  readonly view: number | null;
}

/** Selects a page of the log. */
export interface LogOptions extends CallOptions {
  /** The number of entries; 100 by default. A page may have up to 15 more, because it never splits an instance. */
  readonly limit?: number | undefined;
  /** Return only entries before this instance. By default the page begins with the newest entry. */
  readonly before?: number | undefined;
}

/** A `ChangeLog` with the statements as they were signed. */
export interface LogPage {
  readonly entries: readonly LogEntry[];
  readonly before: number | null;
  readonly missing: "cut" | "before-level-6" | null;
}

export interface GovernanceReadsOptions extends Asking {
  readonly session: Pick<Session, "known" | "submit" | "clusterMs">;
  readonly crypto: Crypto;
  readonly timeoutMs: number;
}

/** All methods throw the errors of `equalAnswer`. */
export class GovernanceReads {
  readonly #options: GovernanceReadsOptions;
  readonly #access: AccessReads;

  constructor(options: GovernanceReadsOptions) {
    this.#access = new AccessReads(options);
    this.#options = options;
  }

  /** Names by signing key or client id, in hex. Empty below level 6. */
  names(options: CallOptions = {}): Promise<Map<string, string>> {
    return this.#access.names(this.#waitOf(options));
  }

  async clients(options: CallOptions = {}): Promise<ClientList> {
    const { state: _, ...list } = await this.access(options);
    return asResult(list);
  }

  access(options: CallOptions = {}, names?: ReadonlyMap<string, string>): Promise<Access> {
    return this.#access.access(this.#waitOf(options), names);
  }

  present(question: PresentQuestion, options: CallOptions = {}): Promise<SettledPresent> {
    const settle = (pages: readonly PresentPage[], confirming: number): SettledPresent | undefined =>
      settlePresent(question, pages, confirming);
    return equalAnswer(this.#options, PRESENT_READ, question, { ...this.#waitOf(options), settle });
  }

  /** The clients that may propose. A key that may not read everything gets only itself, if it is one. */
  proposers(options: CallOptions = {}): Promise<Proposer[]> {
    const wait = { ...this.#waitOf(options), settle: settleProposers, ifUnknown: [] };
    return equalAnswer<object, Proposer[]>(this.#options, PROPOSERS_READ, {}, wait);
  }

  usage(question: UsageQuestion, options: CallOptions = {}): Promise<UsagePage> {
    return equalAnswer(this.#options, USAGE_READ, question, { ...this.#waitOf(options), settle: settleUsage });
  }

  /** RECONFIGURE, INVITE and LIST consume no statement number, so they are always "open". */
  async outcomes(statements: readonly Statement[] = [], options: CallOptions = {}): Promise<Outcomes> {
    const { crypto } = this.#options;
    const { cluster } = this.#chain.genesis;
    const asked = statements.map((statement) => ({
      digest: bytesOf(statementDigest(crypto, cluster, statement)),
      number: statement.number,
      subject: bytesOf(subjectOf(crypto, statement)),
    }));
    const verdicts: StatementVerdict[] = [];
    let newest: { level: number; highest: number };
    do {
      const page = await this.#read(VERDICTS_READ, asked.splice(0, VERDICTS_MAX), options);
      verdicts.push(...page.verdicts);
      newest = page;
    } while (asked.length > 0);
    const outcomes = statements.map(
      ({ type }, index): Outcome =>
        UNNUMBERED.has(type) ? { state: "open" } : outcomeOf(verdicts[index] as StatementVerdict),
    );
    return { level: newest.level, highest: newest.highest, statements: outcomes };
  }

  /**
   * Reads a page of the audit log, including membership changes. It stops at a statement older than `ageMsMax`.
   * @throws QuorateError INVALID_ARGUMENT
   */
  async log(options: LogOptions = {}, ageMsMax = Infinity): Promise<LogPage> {
    const { limit = LOG_ENTRIES, before = Number.MAX_SAFE_INTEGER } = options;
    if (!Number.isSafeInteger(limit) || limit < 1 || !Number.isSafeInteger(before) || before < 0) {
      throw invalidArgument("limit must be a positive integer, and before must be an instance number");
    }
    const found: LogEntry[] = [];
    /** The instance at which the page ends; 0 until `limit` entries are found. */
    const lastInstance = (): number => found[limit - 1]?.instance ?? 0;
    let position: number | null = Number.MAX_SAFE_INTEGER;
    let missing: LogPage["missing"] = null;
    while (position !== null && (found.at(-1)?.instance ?? 0) >= lastInstance()) {
      const count = Math.min(limit + 1, RECORD_PAGE_MAX);
      const page: { entries: Uint8Array[]; position: number | null; cut: boolean; late: boolean } = await this.#read(
        RECORD_READ,
        { instance: before, position, count },
        options,
      );
      for (const entry of page.entries) found.push({ ...decodeRecordEntry(entry), view: null });
      missing = page.cut ? "cut" : page.late ? "before-level-6" : null;
      const ageMs = this.#options.session.clusterMs - (found.at(-1)?.timestampMs ?? 0);
      position = ageMs > ageMsMax ? null : page.position;
    }
    found.push(...viewChangesIn(this.#options.crypto, this.#chain).filter(({ instance }) => instance < before));
    found.sort((a, b) => b.instance - a.instance);
    const last = lastInstance();
    const entries = found.filter(({ instance }) => instance >= last);
    return { entries, before: entries.length < found.length ? last : null, missing };
  }

  get #chain(): ViewChain {
    return this.#options.session.known.chain;
  }

  #read<Q, P>(read: Read<Q, P>, question: Q, options: CallOptions): Promise<P> {
    return equalAnswer(this.#options, read, question, this.#waitOf(options));
  }

  #waitOf({ timeoutMs = this.#options.timeoutMs, signal }: CallOptions): WaitOptions {
    return { timeoutMs, signal };
  }
}

function outcomeOf(verdict: StatementVerdict): Outcome {
  if (verdict.type !== "judged") return { state: verdict.type };
  const result = decodeAdministrationResult(verdict.result);
  return result.type === "refused"
    ? { state: "refused", code: result.code, message: result.message }
    : { state: "executed" };
}

/** The membership changes, oldest first. The chain has verified that each batch holds one RECONFIGURE. */
function viewChangesIn(crypto: Crypto, chain: ViewChain): LogEntry[] {
  return chain.linksFrom(0).map((link, from) => {
    const { instance, timestampMs, requests } = decodeBatch(crypto, link.batch);
    const statement = decodeSignedStatement(requests[0]?.commands[0] as Uint8Array);
    return { instance, timestampMs, statement, result: { type: "executed" }, view: from + 1 };
  });
}
