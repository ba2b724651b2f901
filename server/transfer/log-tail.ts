/**
 * The *tail* is the proven log after a confirmed state. Executing it on the staged state would cost a whole load, so
 * it goes into the journal instead, and the replica executes it at its start. After a crash it is fetched again.
 */
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { batchDigestOf } from "../../protocol/ordering/batch.ts";
import type { Journal, JournalRecord } from "../../storage/base/contract.ts";
import { regenciesIn } from "../consensus/agreement/restart.ts";
import type { ProvenBatch } from "../recovery/segments.ts";

export interface LogTail {
  /** The view that has decided all of the batches. */
  readonly view: number;
  readonly batches: readonly ProvenBatch[];
}

/** Writes the same records as catching up does. The journal must have been opened after the installation. */
export async function journalTail(crypto: Crypto, journal: Journal, { view, batches }: LogTail): Promise<void> {
  // A journal that reaches beyond the state may hold votes, which these records must not replace.
  if (batches[0]?.instance !== journal.last + 1) return;
  const { regency } = regenciesIn(view, journal.atOpen.regency);
  await journal.append(
    batches.map(({ instance, digest, bytes, digests }): JournalRecord => {
      const batchDigest = digests?.batch ?? batchDigestOf(crypto, bytes);
      return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate: null };
    }),
  );
}
