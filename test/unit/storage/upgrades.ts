/** Journal records with batches that change the format of the journal. */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodeBatch, historyDigest } from "../../../protocol/ordering/batch.ts";
import type { InstanceRecord } from "../../../storage/base/contract.ts";
import { upgrade } from "../service/upgrade-fixture.ts";
import { FOUNDING, following } from "./history.ts";

/** A record of this instance with an UPGRADE to this level. */
export function upgradeAfter(
  previous: Digest,
  { instance, level }: { instance: number; level: number },
): InstanceRecord {
  const record = following(previous, { instance, bytes: 10, accepted: false });
  const batch = encodeBatch({
    instance,
    timestampMs: 1_000 + instance,
    requests: [upgrade(level).bytes],
    upgrades: true,
  });
  const batchDigest = nodeCrypto.sha256(batch);
  const link = { cluster: FOUNDING.cluster, instance, previous, batchDigest };
  return { ...record, batch, batchDigest, digest: historyDigest(nodeCrypto, link) };
}
