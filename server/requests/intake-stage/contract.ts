/**
 * The intake stage decodes a client's request and checks its MAC or signature (protocol sections 2 and 8). It needs no
 * state, so it runs on the event loop or on worker threads (test/unit/requests/intake-stage-contract.ts tests both).
 *
 * Invariants:
 * 1. The outcomes for one connection are reported in the order of its requests.
 * 2. Every accepted request has exactly one outcome, unless an earlier outcome has closed its connection.
 * 3. The number and the size of the waiting requests are bounded, in total and per client.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Rejection } from "../../../protocol/base/errors.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Envelope, Request } from "../../../protocol/ordering/request.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import type { Verifier } from "../../ports/verifier.ts";
import type { ClientKeys } from "../client-keyring.ts";

/**
 * "unproven": the client's keys are unknown, or this replica's MAC is wrong. "forged": a valid MAC, but an invalid
 * signature.
 */
export type Proof = "authentic" | "unproven" | "forged";

/** A well-formed request and its authentication result. */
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
  /** This replica's index in its view, which is also that of its MAC in a client's MAC vector. */
  position(): number;
  /** The keys that this thread knows, or else `given` if they match the client's id. */
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null;
  readonly verifier: Verifier;
  /** Runs a callback of asynchronous work, unless the replica has halted. An error in it halts the replica. */
  guard(work: () => void): void;
  /** Returns false if the connection is closed. The stage then drops its other waiting requests. */
  judged(connection: ClientConnection, outcome: Outcome): boolean;
  /** Reports that a worker thread exited unexpectedly, which is a bug. */
  failed(error: Error): void;
}

export interface IntakeStage {
  /** Accepted requests without an outcome yet. */
  readonly waiting: number;
  /** Copies the request and begins to check it. False if there is no room for it. */
  submit(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): boolean;
  /** Drops the waiting requests, and terminates the threads. */
  close(): Promise<void>;
}

export type OpenIntakeStage = (options: StageOptions) => IntakeStage;
