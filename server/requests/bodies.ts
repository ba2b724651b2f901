/** Tracks large requests that are not in the queue yet, in order to answer a REPEAT (protocol section 3, "Slow links"). */
import { type Digest, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { REPEAT_BYTES_MIN, type Repeat } from "../../protocol/gateway/large-requests.ts";
import { decodeRequest, encodeRequest, glance, type Request } from "../../protocol/ordering/request.ts";
import type { ClientConnection } from "../network/base/contract.ts";
import type { Clock } from "../ports/clock.ts";

/** Covers the gap between two pieces of a proposal, and the votes after the last one. */
const EXPECTED_US = 500_000;

export class Bodies {
  readonly #clock: Pick<Clock, "nowUs">;
  /** The identifiers (session and sequence number) of the large requests being authenticated. */
  readonly #examined = new WeakMap<ClientConnection, Set<string>>();
  #expectedUntilUs = 0;

  constructor(clock: Pick<Clock, "nowUs">) {
    this.#clock = clock;
  }

  get expected(): boolean {
    return this.#clock.nowUs() < this.#expectedUntilUs;
  }

  /** Call when a piece of a large proposal arrives from the leader. */
  proposalArrives(): void {
    this.#expectedUntilUs = this.#clock.nowUs() + EXPECTED_US;
  }

  entersStage(connection: ClientConnection, request: Uint8Array): void {
    if (request.length < REPEAT_BYTES_MIN) return;
    const names = this.#examined.get(connection) ?? new Set();
    this.#examined.set(connection, names.add(nameOf(request)));
  }

  leavesStage(connection: ClientConnection, request: Uint8Array): void {
    if (request.length >= REPEAT_BYTES_MIN) this.#examined.get(connection)?.delete(nameOf(request));
  }

  isInStage(connection: ClientConnection, request: Uint8Array): boolean {
    return this.#examined.get(connection)?.has(nameOf(request)) === true;
  }
}

function nameOf(request: Uint8Array): string {
  return latin1(glance(request)?.name ?? EMPTY);
}

/** Builds a stub for the request that a REPEAT refers to. Its digest is unverified, so it must never be ordered. */
export function withoutBody(
  crypto: Crypto,
  cluster: Digest,
  { client, session }: ClientConnection,
  { sequence, ackedBelow, digest }: Repeat,
): Request {
  const numbers = { session, sequence, ackedBelow, deadlineMs: 0 };
  return decodeRequest(
    crypto,
    encodeRequest({ cluster, client, kind: "ordered", commands: [EMPTY], ...numbers }),
    digest,
  );
}
