/**
 * Answers other replicas' vote recovery queries from the journal during a state transfer, so that they need not wait
 * for it to finish (protocol section 4, "Lost journal").
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import { regenciesIn } from "../consensus/agreement/restart.ts";
import { isNewer } from "../consensus/agreement/selection.ts";
import { acceptedIn } from "../replica/recover.ts";

export type Memory = (asker: ReplicaId) => MessageOf<"OFFER">;

/**
 * Null if this replica has lost its own journal, or if that is in a later view than the known one, because the view
 * links were lost with the state. Its records of the known view may then be truncated.
 * @throws QuorateError STORAGE_DAMAGED
 */
export async function memoryOf(options: {
  crypto: Crypto;
  cluster: Cluster;
  storage: Storage;
}): Promise<Memory | null> {
  const { crypto, cluster, storage } = options;
  const { journal } = storage;
  const { view } = cluster;
  const summary = await journal.summarize();
  const views = [summary.regency.view, summary.newestAccepted?.view ?? 0, summary.keptCertificate?.view ?? 0];
  // An incomplete answer could hide the asker's earlier votes, and let it vote twice.
  if (summary.forgotten || Math.max(...views) > view.id) return null;
  const { keptCertificate, newestAccepted } = await acceptedIn({ crypto, view, journal, summary });
  const accepted = newestAccepted?.certificate ?? null;
  // The kept certificate has outlived its record, or came with a fetched state, so either one may be the newer.
  const newest = keptCertificate && isNewer(keptCertificate, accepted) ? keptCertificate : accepted;
  const { regency, wanted } = regenciesIn(view.id, summary.regency);
  const nothing = { logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  return (asker) => {
    const vote = newest?.votes.find(({ replica }) => replica === asker);
    const yourWrite = newest && vote ? { ...newest, signature: vote.signature } : null;
    const decided = storage.state.applied.instance;
    return { type: "OFFER", view: view.id, regency, wanted, decided, newest, yourWrite, ...nothing };
  };
}
