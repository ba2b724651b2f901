/**
 * The UPGRADEs that a new cluster begins with (protocol section 9). `kv init` signs them with the administrators' key
 * and writes them to each data directory. The first leader orders them before anything else, with the effect of `kv
 * view upgrade`. Once any other request is ordered, they lapse.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { systemCause } from "../../platform/system-cause.ts";
import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { tryParseJson } from "../../protocol/base/json-limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, type Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  administratorsOf,
  encodeSignedStatement,
  encodeUpgrade,
  isAdministered,
  signStatement,
  upgradeIn,
} from "../../protocol/ordering/administration.ts";
import { decodeRequest, encodeRequest, type Request } from "../../protocol/ordering/request.ts";

export const UPGRADES_FILE = "upgrades.json";

const schema = z.strictObject({
  format: z.literal(1),
  /** Hex-encoded requests, each raising the level by one. */
  upgrades: z.array(z.string().regex(/^([0-9a-f]{2})+$/)).max(1_000),
});

/** One UPGRADE for each level above `from` up to `to`. They never expire, because the cluster may start much later. */
export function foundingUpgradesText(
  crypto: Crypto,
  options: { readonly cluster: Cluster; readonly administrator: Identity; readonly from: number; readonly to: number },
): string {
  const { cluster, administrator, from, to } = options;
  const { signKey, signSeed } = administrator;
  const signers = [{ signKey, sign: crypto.signer(signSeed) }];
  const upgrades: string[] = [];
  for (let level = from + 1; level <= to; level++) {
    const statement = { type: "upgrade", number: level, notAfterMs: Number.MAX_SAFE_INTEGER } as const;
    const signed = signStatement(cluster.id, { ...statement, body: encodeUpgrade(level) }, signers);
    const numbers = { session: 1, sequence: level, ackedBelow: 0, deadlineMs: 0 };
    const by = { cluster: cluster.id, client: clientIdOf(crypto, administrator), kind: "administer" } as const;
    upgrades.push(hex(encodeRequest({ ...by, ...numbers, commands: [encodeSignedStatement(signed)] })));
  }
  return `${JSON.stringify({ format: 1, upgrades })}\n`;
}

/**
 * Empty without the file: an earlier release created the cluster, or it starts at level 0.
 * @throws QuorateError CONFIG_INVALID
 */
export function readFoundingUpgrades(crypto: Crypto, directory: string, cluster: Cluster): readonly Request[] {
  const file = join(directory, UPGRADES_FILE);
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new QuorateError("CONFIG_INVALID", `${file} cannot be read ${systemCause(error)}`, { file }, error);
  }
  const requests = decoded(() =>
    schema.safeParse(tryParseJson(text)).data?.upgrades.map((each) => decodeRequest(crypto, fromHex(each))),
  );
  const read = requests && !isRejection(requests) ? requests : null;
  // Another cluster's file is ignored, because opening the stores reports the mismatch more clearly.
  if (read?.some((request) => request.cluster !== cluster.id)) return [];
  if (read?.every((request) => isOurs(crypto, cluster, request))) return read;
  const todo = "copy the file from another replica, or remove it and use kv view upgrade";
  throw new QuorateError("CONFIG_INVALID", `${file} is not what kv init wrote for this cluster; ${todo}`, { file });
}

function isOurs(crypto: Crypto, { id, view }: Cluster, request: Request): boolean {
  const upgrade = upgradeIn(request);
  if (upgrade === null || request.cluster !== id) return false;
  return isAdministered(crypto, id, upgrade.signed, administratorsOf(view));
}
