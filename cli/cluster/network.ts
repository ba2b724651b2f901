/** How `kv` reaches the replicas. `--secure` holds for every connection of the process, so it is kept here and not passed around. */

import type { Asker, Io, Network } from "../terminal/io.ts";

let secure = false;

export function setSecure(wanted: boolean): void {
  secure = wanted;
}

export function isSecure(): boolean {
  return secure;
}

/** Returns the real network, or the network of a test. `asker` signs the requests to admin ports. */
export async function networkOf(io: Io, asker: Asker | null = null): Promise<Network> {
  if (io.network) return { ...io.network, asker };
  const { wssTransport, wsTransport } = await import("../../client/transports/transport-ws.ts");
  // Node needs time to load `fetch`, and most commands do not use it.
  return { transport: secure ? wssTransport : wsTransport, fetch: (...args) => fetch(...args), asker };
}
