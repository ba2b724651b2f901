/** Reads the remaining TTL of one lease, for which the SDK has no call. */
import type { Kv } from "../../../client/browser.ts";
import { fromHex } from "../../../protocol/base/bytes.ts";
import { decodeStoreResult, encodeStoreCommand } from "../../../protocol/store/store-commands.ts";

/** Null if it cannot be read, as for a lease of another party. */
export async function leaseLeftMs({ service }: Kv<Uint8Array>, lease: string): Promise<number | null> {
  const command = encodeStoreCommand({ type: "lease", id: fromHex(lease), keys: false, after: null });
  try {
    const result = decodeStoreResult(await service.invokeUnordered(command, { ordered: true }));
    return result.type === "lease" ? result.lease.leftMs : null;
  } catch {
    return null;
  }
}
