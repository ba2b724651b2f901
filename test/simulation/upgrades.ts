/** UPGRADEs for clusters of cores, signed by one administrator. */

import { utf8 } from "../../protocol/base/bytes.ts";
import { encodeSignedStatement, encodeUpgrade, signStatement } from "../../protocol/ordering/administration.ts";
import { decodeRequest, encodeRequest, type Request } from "../../protocol/ordering/request.ts";
import { CLIENT, CLUSTER } from "./core-replica.ts";
import { fastCrypto, fastPublicKey } from "./fast-crypto.ts";

const SEED = utf8("the administrator of the cores");
export const ADMINISTRATOR = fastPublicKey(SEED);
const FOR_EVER = 2 ** 52;

export function upgradeTo(level: number, options: { notAfterMs?: number; seed?: Uint8Array } = {}): Request {
  const { notAfterMs = FOR_EVER, seed = SEED } = options;
  const statement = { type: "upgrade", number: level, notAfterMs, body: encodeUpgrade(level) } as const;
  const signers = [{ signKey: fastPublicKey(seed), sign: fastCrypto.signer(seed) }];
  const commands = [encodeSignedStatement(signStatement(CLUSTER, statement, signers))];
  // A session that no client of a core cluster has.
  const numbers = { session: 99, sequence: level, ackedBelow: 0, deadlineMs: 0 };
  const fields = { cluster: CLUSTER, client: CLIENT, ...numbers, kind: "administer", commands } as const;
  return decodeRequest(fastCrypto, encodeRequest(fields));
}
