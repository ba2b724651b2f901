/** How `kv` reaches the replicas. `--secure` holds for the whole process, so it is kept here and not passed around. */

import type { Asker, Io, Network } from "../terminal/io.ts";

let secure = false;

export function setSecure(wanted: boolean): void {
  secure = wanted;
}

export function isSecure(): boolean {
  return secure;
}

export async function networkOf(io: Io, asker: Asker | null = null): Promise<Network> {
  if (io.network) return { ...io.network, asker };
  const { wssTransport, wsTransport } = await import("../../client/transports/transport-ws.ts");
  // Node loads `fetch` at its first use, which takes time and which most commands do not need.
  return { transport: secure ? wssTransport : wsTransport, fetch: (...args) => fetch(...args), asker };
}
