/**
 * Two functions that an application can add to its service (docs/guides/own-service.md): which requests a replica
 * accepts, and which replies it sends. Neither can break safety. A refused request is still executed if the others
 * order it, and a withheld reply is like a lost one (protocol section 4, rule 2).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import type { Authenticate } from "../consensus/state/contract.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { OrderedReply } from "../service/screening.ts";

/** Longer reasons are truncated, because clients display no more than this. */
const REASON_CHARACTERS_MAX = 64;

/** A request that a client has submitted for ordering, with all its commands. */
export interface RequestToVerify {
  readonly client: Digest;
  readonly session: number;
  readonly sequence: number;
  readonly commands: readonly Uint8Array[];
}

/**
 * Decides whether this replica accepts a request: null accepts it, and a short reason refuses it with all its commands,
 * so that the client gets REFUSED. It is called for requests from clients, forwarded ones, and those in a proposal
 * that were not accepted before. If it throws, the request is refused.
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
  /** The request was executed before, and the client has sent it again. */
  readonly repeated: boolean;
}

/**
 * Decides whether this replica sends a reply. It is called for every ordered request that is executed, even if the
 * client is connected elsewhere, and for every repeated answer, but not for batches that are replayed after a restart.
 * If it throws, the error is logged and the reply is sent.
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

  /** True if there is a replier hook, which needs the request's commands. */
  get judgesReplies(): boolean {
    return this.#replier !== null;
  }

  refusal(request: Request): string | null {
    if (this.#verifier === null || request.kind !== "ordered") return null;
    const { client, session, sequence, commands } = request;
    try {
      return this.#verifier({ client, session, sequence, commands })?.slice(0, REASON_CHARACTERS_MAX) ?? null;
    } catch (error) {
      this.#logger.error({ error: String(error) }, "the request verifier failed; refusing the request");
      return "VERIFIER_FAILED";
    }
  }

  /** Makes a refused request "unproven" for the core. It can still be ordered if enough other replicas vouch for it. */
  authenticating(authenticate: Authenticate): Authenticate {
    if (this.#verifier === null) return authenticate;
    return (request, envelope) => {
      const verdict = authenticate(request, envelope);
      return verdict !== "unproven" && this.refusal(request) !== null ? "unproven" : verdict;
    };
  }

  maySend(reply: OrderedReply, { repeated }: { readonly repeated: boolean }): boolean {
    if (this.#replier === null || reply.request.kind !== "ordered") return true;
    const { client, session, sequence, commands } = reply.request;
    const { status, instance, result } = reply;
    const results = status === "OK" && result ? decoded(() => decodeResults(result)) : null;
    try {
      const told = { client, session, sequence, commands, status, instance, repeated };
      return this.#replier({ ...told, results: results === null || isRejection(results) ? null : results }) === "send";
    } catch (error) {
      this.#logger.error({ error: String(error) }, "the replier failed; sending the reply anyway");
      return true;
    }
  }
}
