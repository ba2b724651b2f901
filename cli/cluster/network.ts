/** How `kv` reaches the replicas. `--secure` holds for the whole process, so it is kept here and not passed around. */

import type { Transport } from "../../client/base/ports.ts";
import type { Asker, Io, Network } from "../terminal/io.ts";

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

export async function networkOf(io: Io, asker: Asker | null = null): Promise<Network> {
  return { ...(io.network ?? { transport: await realTransport() }), asker };
}
