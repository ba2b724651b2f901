/** Decides which key the browser gets. It never gets an administrator's key. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { readKeyFile, refuseReplicaKeys } from "../../client/files/identity-file.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import { sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { type Identity, keyFileText, newIdentity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";

/**
 * Returns the first available key file: the user's own key unless it is an administrator key, client.key next to the
 * cluster file, or a new key if the cluster is open. Otherwise null.
 * @throws QuorateError of `readIdentityFile`, for the user's own key
 */
export async function pageKey(cluster: ClusterChoice, identity: string): Promise<string | null> {
  const chain = await knownChain(cluster);
  const beside = join(dirname(cluster.path), "client.key");
  const keys =
    (await clientKeysIn(identity, chain)) ??
    (existsSync(beside) ? await clientKeysIn(beside, chain).catch(unlessUnusable) : null) ??
    (cluster.file.clients === "open" ? newIdentity(nodeCrypto) : null);
  return keys && keyFileText("client", keys);
}

/** Also checks the view, because any key can be made an administrator key, whatever role its file states. */
async function clientKeysIn(path: string, chain: ViewChain): Promise<Identity | null> {
  const keys = await readKeyFile(path);
  const identity = refuseReplicaKeys(keys, path);
  const administers = chain.newest.administrators.some((key) => sameBytes(key, identity.signKey));
  return keys.role === "client" && !administers ? identity : null;
}

function unlessUnusable(error: unknown): null {
  if (error instanceof QuorateError) return null;
  throw error;
}
