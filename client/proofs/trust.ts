/** A verifier's trust anchors: the cluster file and the saved views. */
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { jsonExcess } from "../../protocol/base/json-limits.ts";
import type { VerifyingCrypto } from "../../protocol/crypto/contract.ts";
import { type ClusterFile, checkedClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { decodeChain, ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Trust } from "../../protocol/proofs/verify.ts";

/** What a verifier trusts. */
export interface VerifyOptions {
  /** The text of `cluster.json`, or its parsed content. Not its path. */
  readonly cluster: string | ClusterFile;
  /**
   * The bytes of `cluster.json.views`, or those from `fetchViews`. They let the verifier reject keys that were retired
   * before the receipt's time.
   */
  readonly views?: Uint8Array | null | undefined;
}

/** Options of `verifyReceipt()`. */
export interface VerifyReceiptOptions extends VerifyOptions {
  /** Accepts a receipt that relies on retired keys, which anyone who kept them could have forged. False by default. */
  readonly formerView?: boolean | undefined;
}

/** @throws QuorateError CONFIG_INVALID */
export function trustOf(crypto: VerifyingCrypto, { cluster, views }: VerifyOptions): Trust {
  const file = checkedClusterFile(typeof cluster === "string" ? jsonOf(cluster) : cluster, "cluster");
  const { genesis, view } = clusterOf(crypto, file);
  if (views === undefined || views === null) return { crypto, genesis, chain: ViewChain.of(view) };
  // Ignoring a damaged file would make retired keys valid again.
  const chain = decodeChain(crypto, view, views);
  if (isRejection(chain)) {
    throw new QuorateError("CONFIG_INVALID", "views: must be the unchanged bytes of this cluster's cluster.json.views");
  }
  return { crypto, genesis, chain };
}

function jsonOf(text: string): unknown {
  const excess = jsonExcess(text);
  if (excess !== null) throw new QuorateError("CONFIG_INVALID", `cluster: ${excess}`);
  try {
    return JSON.parse(text.trim());
  } catch (cause) {
    const message = "cluster: is not JSON; pass the text of cluster.json or its parsed content, not its path";
    throw new QuorateError("CONFIG_INVALID", message, {}, cause);
  }
}
