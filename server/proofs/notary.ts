/**
 * Answers `sign` requests (protocol section 12, "Signing notes"). Invariants:
 * 1. A note is true in the decided history, because it comes from an executed state that is settled. The signer keeps
 *    no state.
 * 2. Its time is at most the agreed time of a state in the note's view, and so never after the end of that view.
 * 3. A client that may not read all keys of the ranges learns nothing that depends on them, not even from an error.
 */

import { bytesOf, type Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { REQUEST_COST } from "../../protocol/base/limits.ts";
import { TIME_AHEAD_MS_MAX } from "../../protocol/base/time-ahead.ts";
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { EVERYBODY, type Request } from "../../protocol/ordering/request.ts";
import { memberOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import { NOTE_BYTES_MAX, type Note, noteText } from "../../protocol/proofs/note.ts";
import {
  type Decline,
  decodeSign,
  encodeSignAnswer,
  hasSignTag,
  type Question,
  type SignAnswer,
  SMALL_VALUES_BYTES,
} from "../../protocol/proofs/sign.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { Clock } from "../ports/clock.ts";
import type { Signed } from "../requests/intake-contract.ts";
import type { Executor } from "../service/executor.ts";
import { permits } from "../service/rights/grants.ts";
import type { StoreHistory } from "../service/store/contract.ts";
import { Facts } from "./facts.ts";

/** The cost charged for one signature, which takes about as long as two requests. */
const SIGNATURE_COST = 2 * REQUEST_COST;

/** The trees of the mirrored prefixes. The notary checks rights, readiness and the clock first. */
export interface Heads {
  /** `range` is that of a whole prefix. The revision must have been the newest one at `timeMs`. */
  head(
    range: KeyRange,
    timeMs: number,
  ): { readonly revision: number; readonly root: Digest } | "NOT_READY" | "NOT_MIRRORED" | "HEAD_GONE";
}

export interface NotaryParts {
  readonly crypto: Pick<Crypto, "sha256">;
  readonly cluster: Pick<Cluster, "genesis" | "view">;
  readonly self: ReplicaId;
  /** Uses the replica's voting key. */
  readonly signer: Signer;
  readonly executor: Pick<Executor, "applied" | "history" | "level" | "rightsOf" | "view">;
  readonly clock: Pick<Clock, "wallMs">;
  readonly heads?: Heads;
  keepsOtherHistory(): boolean;
}

export interface SigningReplica {
  readonly readiness: { readonly answersReads: boolean };
  readonly core: { readonly otherHistory: unknown; readonly time: { readonly clockCorrectionMs: number } };
}

interface Content {
  readonly note: Note;
  readonly values: Uint8Array[];
}

export class Notary {
  readonly #parts: NotaryParts;
  readonly #replica: SigningReplica;

  constructor(parts: NotaryParts, replica: SigningReplica) {
    this.#parts = parts;
    this.#replica = replica;
  }

  /** Null unless the request is a single valid `sign` command, and the service is the store at level 6 or later. */
  answer({ client, commands }: Pick<Request, "client" | "commands">, replier: number): Signed | null {
    const command = commands[0];
    if (!command || commands.length !== 1 || !hasSignTag(command)) return null;
    const { history, level } = this.#parts.executor;
    if (!history?.timeOf || level < SINCE.receipts) return null;
    const question = decoded(() => decodeSign(command));
    if (isRejection(question)) return null;
    const facts = new Facts(history, this.#parts.crypto);
    const content = this.#obstacle(client, question) ?? this.#content(question, history, facts);
    const { revision } = history;
    if (content === "NOT_READY") return { result: null, revision, cost: facts.cost };
    const answer = typeof content === "string" ? this.#declined(content, history) : this.#sign(content, replier);
    const cost = facts.cost + (answer.type === "note" ? SIGNATURE_COST : 0);
    return { result: encodeResults([encodeSignAnswer(answer)]), revision, cost };
  }

  /** A reason to decline this client that does not depend on the store's content, or null. */
  #obstacle(client: Digest, { ranges }: Question): Decline | "NOT_READY" | null {
    const { cluster, executor, self, keepsOtherHistory } = this.#parts;
    if (cluster.view.mode === "cft") return "CRASH_MODE";
    if (this.#replica.core.otherHistory !== null || keepsOtherHistory()) return "OTHER_HISTORY";
    if (!this.#replica.readiness.answersReads) return "NOT_READY";
    if (executor.view.id !== cluster.view.id || !memberOf(cluster.view, self)) return "NOT_READY";
    const rights = executor.rightsOf(client);
    return rights !== null && permits(rights, { reads: ranges, writes: [] }) ? null : "NOT_PERMITTED";
  }

  #content(question: Question, history: StoreHistory, facts: Facts): Content | Decline | "NOT_READY" {
    const { genesis, view } = this.#parts.cluster;
    const { ranges } = question;
    const header = { genesis, view: view.id, ranges };
    if (question.kind === "tree") {
      const { timeMs } = question;
      const head = this.#unreached(timeMs) ?? this.#parts.heads?.head(ranges[0] as KeyRange, timeMs) ?? "NOT_MIRRORED";
      if (typeof head === "string") return head;
      return { note: { kind: "tree", timeMs, revision: head.revision, root: head.root, ...header }, values: [] };
    }
    const { revision } = question;
    if (revision > history.revision) return "NOT_READY";
    if ((question.kind === "changes" ? question.after : revision) < history.compacted) return "COMPACTED";
    const timeMs = facts.timeOf(revision, question.timeMs);
    if (typeof timeMs === "string") return timeMs;
    const unreached = this.#unreached(timeMs);
    if (unreached !== null) return unreached;
    if (question.kind === "keys") {
      const keys = facts.keys(ranges, revision);
      if (typeof keys === "string") return keys;
      return { note: { kind: "keys", revision, timeMs, entries: keys.entries, ...header }, values: keys.values };
    }
    const changes = facts.changes(ranges, question);
    if (typeof changes === "string") return changes;
    const { entries, values } = changes;
    return { note: { kind: "changes", after: question.after, revision, timeMs, entries, ...header }, values };
  }

  /**
   * Why a note cannot be signed for this time yet, or null. Until agreed time reaches `timeMs`, earlier changes are
   * still possible.
   */
  #unreached(timeMs: number): "TIME_AHEAD" | "NOT_READY" | null {
    const { executor } = this.#parts;
    if (this.#leadOf(timeMs) > TIME_AHEAD_MS_MAX) return "TIME_AHEAD";
    return timeMs > executor.applied.timestampMs ? "NOT_READY" : null;
  }

  #leadOf(timeMs: number): number {
    return timeMs - this.#parts.clock.wallMs() - this.#replica.core.time.clockCorrectionMs;
  }

  #declined(reason: Decline, { compacted }: StoreHistory): SignAnswer {
    if (reason !== "TIME_AHEAD") return { type: "declined", reason, figure: reason === "COMPACTED" ? compacted : 0 };
    const leadMs = this.#leadOf(this.#parts.executor.applied.timestampMs);
    return { type: "declined", reason, figure: Math.max(0, Math.ceil(leadMs)) };
  }

  #sign({ note, values }: Content, replier: number): SignAnswer {
    const text = bytesOf(noteText(note));
    if (text.length > NOTE_BYTES_MAX) return { type: "declined", reason: "NOTE_TOO_LARGE", figure: 0 };
    const areSmall = values.reduce((sum, value) => sum + value.length, 0) <= SMALL_VALUES_BYTES;
    const sendsValues = areSmall || replier === this.#parts.self || replier === EVERYBODY;
    return { type: "note", text, signature: this.#parts.signer(text), values: sendsValues ? values : null };
  }
}
