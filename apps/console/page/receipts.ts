/** Gets the receipt of one version of a key, or says why there is none. */
import { type ClusterFile, type Kv, QuorateError, type Receipt, verifyReceipt } from "../../../client/browser.ts";

const NAME_LENGTH_MAX = 80;

interface Connection {
  readonly kv: Pick<Kv<Uint8Array>, "level" | "receipt">;
  readonly cluster: ClusterFile;
}

export interface WantedVersion {
  readonly type: "put" | "delete";
  readonly key: Uint8Array;
  readonly revision: bigint;
  /** The revision of the next version of the key. Null for the newest. */
  readonly next: bigint | null;
}

/** Why the cluster gives no receipts at all, or null. */
export function whyNoReceipts({ cluster }: Connection): string | null {
  if (cluster.mode !== "cft") return null;
  return "A cluster in crash mode does not issue receipts, because one lying replica could forge them.";
}

/** @throws Error with a message for the user */
export async function receiptOf({ kv, cluster }: Connection, wanted: WantedVersion): Promise<Receipt> {
  const { type, key, revision, next } = wanted;
  const changes = type === "delete" ? { changesAfter: revision - 1n } : {};
  const exact = await unlessCompacted(kv.receipt({ key, revision, ...changes }));
  if (exact) return exact;
  // If the version's own revision is compacted, use a receipt for the last revision at which the version was current.
  const last = next === null ? {} : { revision: next - 1n };
  const later = type === "put" ? await unlessCompacted(kv.receipt({ key, ...last })) : null;
  if (later && verifyReceipt(later.text, { cluster }).get(key)?.modRevision === revision) return later;
  throw new Error(
    `Revision ${revision} has no receipt: it was compacted, or predates stamps. A receipt is always available for the newest version of a key.`,
  );
}

async function unlessCompacted(receipt: Promise<Receipt>): Promise<Receipt | null> {
  try {
    return await receipt;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "COMPACTED") return null;
    throw error;
  }
}

/** A file name with only characters that every OS allows. */
export function receiptName({ key, revision }: Pick<WantedVersion, "key" | "revision">): string {
  const text = new TextDecoder().decode(key.subarray(0, NAME_LENGTH_MAX));
  return `${text.replace(/[^A-Za-z0-9]+/g, "-").replace(/^-|-$/g, "") || "key"}-${revision}.receipt`;
}
