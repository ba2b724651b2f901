/** `connectMirror` with Node's native cryptography, which is much faster. */
// biome-ignore-all lint/complexity/noArguments: the entrance also refuses an argument that has no parameter.

import { hasSlowName } from "../../platform/dial-options.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { Mirror } from "./mirror.ts";
import type { MirrorOptions } from "./mirror-types.ts";
import { CONNECT_MIRROR } from "./proof-signatures.ts";
import { trustOf } from "./trust.ts";

/**
 * Returns a reader for mirrors of one prefix (docs/operating/mirrors.md). It needs no identity and no connection to the
 * cluster, sends nothing before the first read, and need not be closed.
 * @example
 * ```ts
 * const mirror = await connectMirror({ cluster, urls: ["https://keys.example/"] });
 * const entry = await mirror.get("pub/alice"); // null only if the key is proven to be absent
 * ```
 * @throws QuorateError INVALID_ARGUMENT, CONFIG_INVALID; RECEIPT_INVALID for a cluster in crash mode
 */
export async function connectMirror<T = string>(options: MirrorOptions<T>): Promise<Mirror<T>> {
  [options] = CONNECT_MIRROR.admit<[typeof options]>(arguments);
  return new Mirror(trustOf(nodeCrypto, options), options, hasSlowName);
}
