/**
 * How `kv` and its apps reach the replicas. `--secure` applies to the whole process; the SDK does not use this module.
 */

import type { Transport } from "../../client/base/ports.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Signer } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";

/** `transport` reaches the replicas' gateways. `fetch` overrides how their admin ports are reached. */
export interface Network {
  readonly transport: Transport;
  readonly fetch?: typeof fetch;
  /** The identity that signs requests, which some replicas require. */
  readonly asker?: Asker | null;
}

/** The client or administrator whose key signs requests to single replicas. */
export interface Asker {
  readonly cluster: Digest;
  readonly keys: Identity;
  readonly sign: Signer;
}

let secure = false;

export function setSecure(wanted: boolean): void {
  secure = wanted;
}

export function isSecure(): boolean {
  return secure;
}

export async function realTransport(): Promise<Transport> {
  const { wssTransport, wsTransport } = await import("../../client/transports/transport-ws.ts");
  return secure ? wssTransport : wsTransport;
}
