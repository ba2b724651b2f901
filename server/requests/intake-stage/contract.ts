/**
 * The intake stage: the first step for each request of a client (protocol sections 2 and 8). It gets a request as bytes, decodes
 * it, and checks its MAC or signature. It does not use the replica's state, so it can run on the event loop or on worker threads. The same
 * tests check both variants (test/unit/requests/intake-stage-contract.ts).
 *
 * Invariants:
 * 1. The outcomes for one connection are reported in the order of its requests.
 * 2. Every accepted request has exactly one outcome, unless an earlier outcome has closed its connection.
 * 3. The number and the size of the waiting requests are limited, in total and per client.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Rejection } from "../../../protocol/base/errors.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Envelope, Request } from "../../../protocol/ordering/request.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import type { Verifier } from "../../ports/verifier.ts";
import type { ClientKeys } from "../client-keyring.ts";

/**
 * The result of checking whether a request is authentic. "unproven": the client's keys are unknown, or there is no valid MAC for this
 * replica. "forged": the MAC is valid, but the signature is invalid.
 */
export type Proof = "authentic" | "unproven" | "forged";

/** A well-formed request, its envelope, and whether the envelope proves that the request is authentic. */
export interface Judged {
  readonly request: Request;
  readonly envelope: Envelope;
  readonly envelopeBytes: Uint8Array;
  readonly proof: Proof;
}

export type Outcome = Judged | Rejection;

export interface StageOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  /**
   * Returns the position of this replica in its view. A client sends one MAC for each replica. The MAC at this position is for this
   * replica.
   */
  position(): number;
  /** Returns the keys of a client if this thread knows them, or if `given` contains them. Otherwise returns null. */
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null;
  readonly verifier: Verifier;
  /** Runs a callback of asynchronous work, unless the replica has stopped in the meantime. An error in the callback ends the replica. */
  guard(work: () => void): void;
  /**
   * Called with the outcome for each request. Returns false if the connection is closed. In this case, the stage drops the other waiting
   * requests of this connection.
   */
  judged(connection: ClientConnection, outcome: Outcome): boolean;
  /** Called if a worker thread has ended unexpectedly, which is a bug in our own code. */
  failed(error: Error): void;
}

export interface IntakeStage {
  /** The number of accepted requests that have no outcome yet. */
  readonly waiting: number;
  /** Copies a request and begins to check it. Returns false if there is no room: then the request is not accepted. */
  submit(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): boolean;
  /** Drops the waiting requests, and ends the threads. */
  close(): Promise<void>;
}

export type OpenIntakeStage = (options: StageOptions) => IntakeStage;
