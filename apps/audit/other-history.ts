/**
 * Checks the evidence that a follower has left of a conflicting history (docs/internals/archive-format.md). Anyone can
 * put that file into an archive, so only its signatures count, and only against other signatures.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decidedBy, followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { provenBatches } from "../../server/snapshot/history-proof.ts";
import { rivalLink } from "./folder.ts";
import { historyIn, type LogFile } from "./log-file.ts";

/** The history digests that the view links prove, by instance. */
export function collectLinkedDigests(crypto: Crypto, chain: ViewChain): Map<number, Digest> {
  const digests = new Map<number, Digest>();
  for (const link of chain.linksFrom(0)) {
    digests.set(link.instance - 1, link.previous).set(link.instance, decidedBy(crypto, chain.genesis.cluster, link));
  }
  return digests;
}

export class OtherHistoryCheck {
  readonly #chain: ViewChain;
  readonly #digests: Map<number, Digest>;
  #conflict: number | null;

  /** `own` has the views with which the archive is verified. */
  constructor(crypto: Crypto, own: ViewChain, { links, histories: [content] }: LogFile) {
    const first = ViewChain.of(own.genesis);
    const linked = followLinks(crypto, first, links);
    this.#chain = isRejection(linked) ? first : linked;
    this.#digests = collectLinkedDigests(crypto, this.#chain);
    this.#conflict = rivalLink(crypto, own, this.#chain)?.instance ?? null;
    const history = content && historyIn(content);
    if (!history) return;
    const proven = provenBatches(crypto, this.#chain, history);
    if (proven.length > 0) this.#digests.set(history.from - 1, history.previous);
    for (const { instance, digest } of proven) this.#digests.set(instance, digest);
  }

  /** An instance up to which two histories are proven, or null if none was found yet. */
  get conflict(): number | null {
    return this.#conflict;
  }

  /** Compares a point of the archive that the members of `view` have signed. */
  compare({ instance, digest }: HistoryPoint, view: number): void {
    const differs = (this.#digests.get(instance) ?? digest) !== digest;
    const outlastsView = instance > (this.#chain.linkFrom(view)?.instance ?? instance);
    if (differs || outlastsView) this.#conflict ??= instance;
  }
}
