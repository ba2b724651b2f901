/**
 * Two functions that an application can supply in addition to its service (docs/library.md). One function decides which requests this
 * replica accepts from clients. The other one decides which replies this replica sends. Both affect only this replica and cannot break
 * safety. If the other replicas order a request that this replica refuses, this replica executes it like any other request. A reply that is
 * not sent has the same effect as a lost reply (protocol section 4, rule 2).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import type { Authenticate } from "../consensus/state/contract.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { OrderedReply } from "../service/executor.ts";

/** If the reason for a refusal is longer than this, it is cut to this length, because clients do not show more. */
const REASON_CHARACTERS_MAX = 64;

/** A request that a client wants to be ordered, with all its commands. */
export interface RequestToVerify {
  readonly client: Digest;
  readonly session: number;
  readonly sequence: number;
  readonly commands: readonly Uint8Array[];
}

/**
 * Decides whether this replica accepts a request. Returns null to accept it, or a short reason to refuse it with all its commands. If the
 * request is refused, the client gets REFUSED with that reason. The replica calls this function for requests from clients and for requests
 * that another replica forwarded. When a proposal arrives, the replica also calls the function for those requests in it that it has not
 * accepted before. If the function throws, the request is refused.
 */
export type RequestVerifier = (request: RequestToVerify) => string | null;

/** The reply to an ordered request, before it is sent. */
export interface ReplyToSend {
  readonly client: Digest;
  readonly session: number;
  readonly sequence: number;
  readonly commands: readonly Uint8Array[];
  readonly status: ReplyStatus;
  /** The instance in which the request was executed. */
  readonly instance: number;
  /** One result per command, if the status is OK and the results are still stored. Otherwise null. */
  readonly results: readonly Uint8Array[] | null;
  /** True if the request was executed before, and the client has sent it again. */
  readonly repeated: boolean;
}

/**
 * Decides whether this replica sends a reply: "withhold" means that it does not. The replica calls this function for every ordered request
 * that it executes, even if the client is connected to another replica. It also calls the function each time it repeats an answer. After a
 * restart, the replica executes some batches again. It does not call the function for these batches. If the function throws, the error is
 * logged and the reply is sent.
 */
export type Replier = (reply: ReplyToSend) => "send" | "withhold";

export class RequestHooks {
  readonly #verifier: RequestVerifier | null;
  readonly #replier: Replier | null;
  readonly #logger: DriverLogger;

  constructor(options: {
    readonly verifier?: RequestVerifier | undefined;
    readonly replier?: Replier | undefined;
    readonly logger: DriverLogger;
  }) {
    this.#verifier = options.verifier ?? null;
    this.#replier = options.replier ?? null;
    this.#logger = options.logger;
  }

  /** Returns the reason if this replica refuses the request, otherwise null. */
  refusal(request: Request): string | null {
    if (this.#verifier === null || request.kind !== "ordered") return null;
    const { client, session, sequence, commands } = request;
    try {
      return this.#verifier({ client, session, sequence, commands })?.slice(0, REASON_CHARACTERS_MAX) ?? null;
    } catch (error) {
      this.#logger.error({ error: String(error) }, "the request verifier failed: the request is refused");
      return "VERIFIER_FAILED";
    }
  }

  /**
   * Returns a version of `authenticate` for the consensus core. For a request that the application refuses, the returned function gives the
   * result "unproven". The request can still be ordered if enough other replicas vouch for it.
   */
  authenticating(authenticate: Authenticate): Authenticate {
    if (this.#verifier === null) return authenticate;
    return (request, envelope) => {
      const verdict = authenticate(request, envelope);
      return verdict !== "unproven" && this.refusal(request) !== null ? "unproven" : verdict;
    };
  }

  /** Returns true if the application allows this replica to send this reply. */
  leaves(reply: OrderedReply, { repeated }: { readonly repeated: boolean }): boolean {
    if (this.#replier === null || reply.request.kind !== "ordered") return true;
    const { client, session, sequence, commands } = reply.request;
    const { status, instance, result } = reply;
    const results = status === "OK" && result ? decoded(() => decodeResults(result)) : null;
    try {
      const told = { client, session, sequence, commands, status, instance, repeated };
      return this.#replier({ ...told, results: results === null || isRejection(results) ? null : results }) === "send";
    } catch (error) {
      this.#logger.error({ error: String(error) }, "the replier failed: the reply leaves");
      return true;
    }
  }
}
