/** The replies to requests that this replica does not serve (protocol section 3). */
import { type Digest, EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { EVERYBODY, type Request } from "../../protocol/ordering/request.ts";
import type { ClientConnection } from "../network/base/contract.ts";
import type { IntakeCounts } from "./intake-contract.ts";
import type { Replies } from "./replies.ts";

export class Refusals {
  readonly #crypto: Crypto;
  readonly #replies: Replies;
  readonly #counts: IntakeCounts;
  readonly #emptyDigest: Digest;

  constructor(crypto: Crypto, replies: Replies, counts: IntakeCounts) {
    this.#crypto = crypto;
    this.#replies = replies;
    this.#counts = counts;
    this.#emptyDigest = crypto.sha256(EMPTY);
  }

  refuse(connection: ClientConnection, request: Request, reason: string): null {
    this.#counts.refused++;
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
  adviseBusy(connection: ClientConnection, request: Request): null {
    this.#counts.busy++;
    return this.advise(connection, request, "BUSY");
  }

  advise(connection: ClientConnection, request: Request, status: ReplyStatus): null {
    const resultDigest = this.#emptyDigest;
    this.#replies.send(connection, request, { status, position: 0, resultDigest, result: EMPTY, replier: EVERYBODY });
    return null;
  }
}
