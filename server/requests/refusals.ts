/** The replies to requests that this replica does not serve (protocol section 3), and their `debug` lines. */
import { type Digest, EMPTY, hex, utf8 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { EVERYBODY, type Request } from "../../protocol/ordering/request.ts";
import type { ClientConnection } from "../network/base/contract.ts";
import type { IntakeCounts, IntakeParts } from "./intake-contract.ts";
import type { Replies } from "./replies.ts";

const EXPLANATIONS: ReadonlyMap<string, string> = new Map([
  ["NOT_PERMITTED", "the client lacks the rights"],
  ["NOT_ADMINISTRATOR", "the administrators have not signed it"],
  ["STORAGE_FULL", "disk space is low"],
  ["MEMORY_FULL", "memory is low"],
]);

export class Refusals {
  readonly #crypto: Crypto;
  readonly #logger: IntakeParts["logger"];
  readonly #replies: Replies;
  readonly #counts: IntakeCounts;
  readonly #emptyDigest: Digest;

  constructor({ crypto, logger }: IntakeParts, replies: Replies, counts: IntakeCounts) {
    this.#crypto = crypto;
    this.#logger = logger;
    this.#replies = replies;
    this.#counts = counts;
    this.#emptyDigest = crypto.sha256(EMPTY);
  }

  refuse(connection: ClientConnection, request: Request, reason: string): null {
    this.#counts.refused++;
    // Any other reason is the text of a program, which may quote a key or a value.
    this.#explain(request, "REFUSED", EXPLANATIONS.get(reason) ?? "the request verifier rejected it");
    const result = utf8(reason);
    const resultDigest = this.#crypto.sha256(result);
    this.#replies.send(connection, request, {
      status: "REFUSED",
      position: 0,
      resultDigest,
      result,
      replier: EVERYBODY,
    });
    return null;
  }

  /** BUSY is only advice: the client asks other replicas, or this one again later. */
  adviseBusy(connection: ClientConnection, request: Request, why: string): null {
    this.#counts.busy++;
    return this.advise(connection, request, "BUSY", why);
  }

  advise(connection: ClientConnection, request: Request, status: ReplyStatus, why: string): null {
    this.#explain(request, status, why);
    const resultDigest = this.#emptyDigest;
    this.#replies.send(connection, request, { status, position: 0, resultDigest, result: EMPTY, replier: EVERYBODY });
    return null;
  }

  /** Records a request that gets no answer. */
  shed({ client }: ClientConnection, why: string): void {
    this.#counts.shed++;
    this.#logger.debug?.({ client: hex(client) }, `dropping a request: ${why}`);
  }

  #explain({ client, session, sequence, kind, bytes }: Request, status: ReplyStatus, why: string): void {
    this.#logger.debug?.(
      { client: hex(client), session, sequence, kind, bytes: bytes.length, status },
      `refusing a request: ${why}`,
    );
  }
}
