/** A request in the intake, with the connection that gets its answer. */

import type { Envelope, Request } from "../../protocol/ordering/request.ts";
import { costOf } from "../consensus/queue/client-queue.ts";
import type { ClientConnection } from "../network/base/contract.ts";

export interface Received {
  readonly connection: ClientConnection;
  readonly request: Request;
  readonly envelope: Envelope;
  readonly envelopeBytes: Uint8Array;
}

export type Asking = Pick<Received, "connection" | "request">;

export interface Size {
  readonly bytes: number;
  readonly cost: number;
}

export function sizeOf(request: Request): Size {
  return { cost: costOf(request), bytes: request.bytes.length };
}
