/** Judges a request by the executed state before it is ordered (protocol section 3). It changes nothing. */
import type { Digest } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { recall } from "../../protocol/base/memo.ts";
import type { Position } from "../../protocol/base/position.ts";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { reconfigures, statementDigest } from "../../protocol/ordering/administration.ts";
import type { Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { spaceReportIn } from "../../protocol/ordering/space-report.ts";
import { statementOf } from "./administration/administration.ts";
import type { Answer } from "./clients/client-records.ts";
import type { Resource } from "./contract.ts";
import { mayDoAll, mayReadAll } from "./rights/grants.ts";
import type { SpaceRefusal } from "./space-reports.ts";
import type { StateParts } from "./state-parts.ts";

export type Refusal = SpaceRefusal | "NOT_PERMITTED";

/** A shorter request is screened faster than its verdict is stored. */
const REMEMBERED_BYTES_MIN = 1_024;

export interface OrderedReply extends Answer {
  readonly request: Request;
}

export class Screening {
  readonly #parts: StateParts;
  readonly #applied: () => Position;
  /** The queue asks for each waiting request on every tick, and an answer can take the decoding of all its commands. */
  #refusals = { instance: -1, table: new WeakMap<Request, Refusal | null>() };

  constructor(parts: StateParts, applied: () => Position) {
    this.#parts = parts;
    this.#applied = applied;
  }

  /** Null if the client may not use the service at all. Execution calls this too, so a change needs a new level. */
  rightsAt(client: Digest, atMs: number): Rights | null {
    const rights = this.#parts.parties.rightsOf(client, atMs);
    return rights !== null && (this.#parts.service.accessRules !== undefined || mayDoAll(rights)) ? rights : null;
  }

  /** Whether the client has any rights at `atMs`, or at the time of the last batch if that is later. */
  permits(client: Digest, atMs = 0): boolean {
    return this.#parts.parties.rightsOf(client, Math.max(atMs, this.#applied().timestampMs)) !== null;
  }

  /** Whether the client may read the whole state; `atMs` is as in `permits`. */
  permitsAll(client: Digest, atMs: number): boolean {
    const rights = this.#parts.parties.rightsOf(client, Math.max(atMs, this.#applied().timestampMs));
    return rights !== null && mayReadAll(rights);
  }

  /**
   * The answer to a request that need not be ordered: it was executed, cancelled or acknowledged, its session has
   * expired, or its sequence number is used. Otherwise null. Read-only.
   */
  lookup(request: Request): OrderedReply | null {
    if (request.cluster !== this.#parts.cluster) return null;
    const answer = this.#known(request);
    if (answer === null) return null;
    const { status, instance, resultDigest, result } = answer;
    return { request, status, instance, resultDigest, result };
  }

  #known(request: Request): Answer | null {
    const { administration, clients, level, membership } = this.#parts;
    const { instance, timestampMs } = this.#applied();
    if (request.kind === "ordered") return clients.lookup(request, instance);
    if (request.kind === "resolve") return clients.lookupResolution(request, instance);
    const result = reconfigures(request)
      ? (membership.lookup(request) ??
        (level.inForce >= SINCE.replayLookups
          ? membership.obsolete(request, { level: level.inForce, timestampMs })
          : null))
      : administration.lookup(request, timestampMs);
    return result && clients.answerOf(result, instance);
  }

  /** Whether the request no longer needs ordering, so that a leader that omits it is not suspected. */
  settled(request: Request): boolean {
    if (this.lookup(request) !== null || this.#parts.clients.endsClosedSession(request)) return true;
    if (request.kind === "administer") return spaceReportIn(request) !== null && !this.#parts.space.isNext(request);
    return !this.permits(request.client) || this.refusal(request) !== null;
  }

  /** Why execution would now refuse the whole request. Always null below level 7. */
  refusal(request: Request): Refusal | null {
    if (request.bytes.length < REMEMBERED_BYTES_MIN) return this.#refusalNow(request);
    const { instance } = this.#applied();
    if (instance !== this.#refusals.instance) this.#refusals = { instance, table: new WeakMap() };
    return recall(this.#refusals.table, request, (each) => this.#refusalNow(each));
  }

  #refusalNow(request: Request): Refusal | null {
    if (this.#parts.level.inForce < SINCE.requestRefusals || request.kind === "administer") return null;
    const rights = this.rightsAt(request.client, this.#applied().timestampMs);
    return rights === null ? "NOT_PERMITTED" : this.refusalWith(rights, request);
  }

  /** Execution calls this too, so a change needs a new level. */
  refusalWith(rights: Rights, request: Request): Refusal | null {
    if (this.#parts.level.inForce < SINCE.requestRefusals || request.kind !== "ordered") return null;
    const { commands, space } = this.#parts;
    if (commands.isForbidden(request, rights)) return "NOT_PERMITTED";
    return space.refusal((resource) => commands.grows(request, rights, resource));
  }

  /** Whether this statement, or this RESOLVE with a large result, was executed recently. */
  isRepetition(request: Request): boolean {
    return request.kind !== "ordered" && this.#parts.charges.wasCharged(this.repeatableId(request));
  }

  /** A statement is identified by its own digest, because any client can wrap it in a new request. */
  repeatableId(request: Request): Digest {
    const statement = statementOf(request);
    return statement ? statementDigest(this.#parts.crypto, this.#parts.cluster, statement) : request.digest;
  }

  /**
   * Whether the request is a statement signed by the current administrators, or a member's report of its free space.
   */
  proven(request: Request): boolean {
    if (this.#parts.space.senderOf(request) !== null) return true;
    const signed = this.#parts.administration.statementIn(request);
    return signed !== null && this.#parts.administration.proven(signed);
  }

  /**
   * Like `proven`, for a statement received directly from its signers. Also rejects weak signatures, which only some
   * Node.js versions accept (protocol/crypto/ed25519.ts).
   */
  takes(request: Request): boolean {
    const signatures = this.#parts.administration.statementIn(request)?.signatures;
    if (!signatures) return false;
    return signatures.every(({ key, signature }) => isAcceptable(key, signature)) && this.proven(request);
  }

  grows(request: Request, resource: Resource = "disk"): boolean {
    return this.#parts.commands.grows(request, this.rightsAt(request.client, this.#applied().timestampMs), resource);
  }
}
