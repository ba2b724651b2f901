/**
 * Sends sealed, signed requests to single members through their client ports (protocol section 2, "Sealed requests").
 * No other member confirms an answer.
 *
 * Guarantees:
 * 1. `ask` resolves within its timeout, or when its `flow` is cancelled, and never rejects.
 * 2. Only the holder of the member's key can read a request or produce its answer.
 * 3. A request may arrive more than once: it is sent again after "busy", after a refusal of its time, and if a
 *    connection that worked is lost.
 * 4. A member's connection stays open for further requests until `close`.
 * 5. Requests with a `flow` have their own connection, so that no other answer waits behind theirs.
 */

import { EMPTY, hex } from "../../protocol/base/bytes.ts";
import { SEALED_BODY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { type LineOptions, type MemberAnswer, MemberLine, type MemberRequest } from "./member-line.ts";

export type { MemberAnswer, MemberProblem, MemberRequest } from "./member-line.ts";

function keyOf({ id, host, clientPort, boxKey }: Member, line: "flows" | "others"): string {
  return `${id} ${host} ${clientPort} ${hex(boxKey)} ${line}`;
}

export class MemberRequests {
  readonly #options: LineOptions;
  readonly #lines = new Map<string, MemberLine>();

  constructor(options: Omit<LineOptions, "sign">) {
    this.#options = { ...options, sign: options.crypto.signer(options.identity.signSeed) };
  }

  /** `member` may be a replica that has not joined yet. */
  ask(member: Member, request: MemberRequest): Promise<MemberAnswer> {
    if ((request.body ?? EMPTY).length > SEALED_BODY_BYTES_MAX) {
      return Promise.resolve({ problem: "cannot accept a request this large", cause: "refused" });
    }
    const key = keyOf(member, request.flow ? "flows" : "others");
    const line = this.#lines.getOrInsertComputed(key, () => new MemberLine(member, this.#options));
    return line.ask(request);
  }

  isConnected(member: Member): boolean {
    return [keyOf(member, "others"), keyOf(member, "flows")].some((key) => this.#lines.get(key)?.connected);
  }

  /** Closes the connections and fails pending requests. A later `ask` reconnects. */
  close(): void {
    for (const line of this.#lines.values()) line.close();
    this.#lines.clear();
  }
}
