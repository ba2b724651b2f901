/** Checks, without opening the storage, the snapshot that a restored replica loads at its first start. */
import { createHash } from "node:crypto";
import { createReadStream, existsSync } from "node:fs";
import { join } from "node:path";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { isChartered } from "../../protocol/governance/charter.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import { FOUNDING_MARKER, type KeylessConfig } from "../config.ts";
import { readCharter } from "../snapshot/charter-state.ts";
import { SNAPSHOT_FILE } from "../snapshot/file.ts";

/**
 * Returns a warning if the file is missing, but other replicas can supply the state.
 * @throws QuorateError SNAPSHOT_INVALID, CONFIG_INVALID (the charter)
 */
export async function checkOriginFile(config: KeylessConfig): Promise<string[]> {
  const { cluster, dataDir, replica } = config;
  if (!memberOf(cluster.view, replica) || !existsSync(join(dataDir, FOUNDING_MARKER))) return [];
  const charter = readCharter(nodeCrypto, config);
  if (charter instanceof QuorateError) throw charter;
  const expected = isChartered(cluster) ? charter?.snapshot?.sha256 : cluster.origin?.snapshot;
  if (expected === undefined) return [];
  const file = join(dataDir, SNAPSHOT_FILE);
  const todo = "copy the snapshot that the cluster was restored from to that path";
  if (!existsSync(file)) {
    if (cluster.view.n === 1) throw new QuorateError("SNAPSHOT_INVALID", `${file} is missing; ${todo}`);
    return [`${file} is missing, so the replica must fetch its state from the others; ${todo}`];
  }
  const hash = createHash("sha256");
  try {
    for await (const chunk of createReadStream(file)) hash.update(chunk);
  } catch (cause) {
    // The replica may run as another user.
    return [`${file} was not checked, because it cannot be read ${systemCause(cause)}`];
  }
  if (hash.digest("hex") === expected) return [];
  throw new QuorateError("SNAPSHOT_INVALID", `${file} is cut, damaged or another snapshot; ${todo}`);
}
