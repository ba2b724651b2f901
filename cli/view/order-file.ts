/**
 * The public file with a statement or a list of addresses that administrators sign one after the other, each on their
 * own machine (`--sign-only`, `kv sign`).
 */

import { writeFileSync } from "node:fs";
import { z } from "zod";
import { systemCause } from "../../files/system-cause.ts";
import { type Digest, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { jsonFileText } from "../../protocol/config/file-text.ts";
import {
  decodeAddressList,
  encodeAddressList,
  type SignedAddressList,
} from "../../protocol/membership/address-list.ts";
import { keySchema } from "../../protocol/membership/cluster.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  type SignedStatement,
} from "../../protocol/ordering/administration.ts";
import { usageError } from "../terminal/exit.ts";

/** Default validity of such a statement: long enough to pass the file round. */
export const HANDED_ROUND_MS = 24 * 60 * 60_000;

/** The largest statement, as hexadecimal digits in UTF-16. */
const FILE_BYTES_MAX = 2 * 1024 * 1024;

export type Order =
  | { readonly type: "statement"; readonly signed: SignedStatement }
  | { readonly type: "addresses"; readonly list: SignedAddressList };

const schema = z.strictObject({
  format: z.literal(1),
  clusterId: keySchema,
  type: z.enum(["statement", "addresses"]),
  signed: z
    .string()
    .regex(/^[0-9a-f]+$/)
    .refine((digits) => digits.length % 2 === 0),
});

/** @throws CommandExit (usage) */
export function writeOrderFile(path: string, cluster: Digest, order: Order): void {
  const signed = order.type === "statement" ? encodeSignedStatement(order.signed) : encodeAddressList(order.list);
  const file = { format: 1, clusterId: hex(cluster), type: order.type, signed: hex(signed) };
  try {
    writeFileSync(path, `${JSON.stringify(file, null, 2)}\n`);
  } catch (error) {
    throw usageError(`cannot write ${path} ${systemCause(error)}`);
  }
}

export function outdated(path: string): QuorateError {
  const message = `${path} was signed for another view than the newest one known here; create it again, and have it signed again`;
  return new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
}

/** Signatures are not verified. @throws QuorateError CONFIG_INVALID, CLUSTER_MISMATCH */
export function orderIn(bytes: Uint8Array, path: string, cluster: Digest): Order {
  const refused = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${path} ${why}; name a file that kv proposal export or --sign-only wrote`, {
      path,
    });
  const invalid = refused("is no change to sign, or is damaged");
  const file = schema.safeParse(JSON.parse(jsonFileText(bytes, refused, { bytesMax: FILE_BYTES_MAX }))).data;
  if (!file) throw invalid;
  if (latin1(fromHex(file.clusterId)) !== cluster) {
    throw new QuorateError("CLUSTER_MISMATCH", `${path} was made for another cluster; name a file of this cluster`, {
      path,
    });
  }
  const signed = fromHex(file.signed);
  const order = decoded((): Order => {
    if (file.type === "statement") return { type: "statement", signed: decodeSignedStatement(signed) };
    const list = decodeAddressList(signed);
    if (isRejection(list)) throw invalid;
    return { type: "addresses", list };
  });
  if (isRejection(order)) throw invalid;
  return order;
}
