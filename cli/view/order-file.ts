/**
 * The public file with the steps of a change or a list of addresses that administrators sign one after the other, each
 * on their own machine (`--sign-only`, `kv sign`).
 */

import { z } from "zod";
import { type Digest, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { jsonFileText } from "../../protocol/config/file-text.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import {
  decodeAddressList,
  encodeAddressList,
  type SignedAddressList,
} from "../../protocol/membership/address-list.ts";
import { keySchema } from "../../protocol/membership/cluster-schemas.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  type SignedStatement,
} from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Globals } from "../input/globals.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { outputName, writeOutput } from "../input/piped-files.ts";
import type { Io } from "../terminal/io.ts";

/** Default validity of a `--sign-only` statement: long enough to circulate the file. */
export const SIGN_ONLY_VALID_MS = 24 * 60 * 60_000;

/** Large enough for the largest statement, hex-encoded in a UTF-16 file. */
const FILE_BYTES_MAX = 2 * 1024 * 1024;

export type Order =
  | { readonly type: "statement"; readonly signed: readonly SignedStatement[] }
  | { readonly type: "addresses"; readonly list: SignedAddressList };

const digits = z
  .string()
  .regex(/^[0-9a-f]+$/)
  .refine(({ length }) => length % 2 === 0);
const schema = z.strictObject({
  format: z.literal(1),
  clusterId: keySchema,
  type: z.enum(["statement", "addresses"]),
  signed: digits,
  /** The steps after the first. */
  later: z.array(digits).optional(),
});

/** @throws CommandExit (usage) */
export function writeOrderFile(io: Io, path: string, cluster: Digest, order: Order): void {
  const [signed, ...later] = (
    order.type === "statement" ? order.signed.map(encodeSignedStatement) : [encodeAddressList(order.list)]
  ).map((bytes) => hex(bytes));
  const file = { format: 1, clusterId: hex(cluster), type: order.type, signed, ...(later.length > 0 && { later }) };
  const isPrivate = order.type === "statement" && order.signed.some(({ type }) => type === "apply");
  writeOutput(io, path, `${JSON.stringify(file, null, 2)}\n`, { isPrivate });
}

export function outdated(path: string): QuorateError {
  const message = `${path} was signed for a view other than the latest one known locally; create it again, and have it signed again`;
  return new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
}

export function ofAnotherCluster(path: string): QuorateError {
  const message = `${path} belongs to another cluster; specify a file that was created for this one`;
  return new QuorateError("CLUSTER_MISMATCH", message, { path });
}

/** Signatures are not verified. @throws QuorateError CONFIG_INVALID, CLUSTER_MISMATCH */
export function orderIn(bytes: Uint8Array, path: string, cluster: Digest): Order {
  const refused = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${path} ${why}; specify a file that kv proposal export or --sign-only wrote`, {
      path,
    });
  const invalid = refused("is not a change to sign, or is damaged");
  const file = schema.safeParse(JSON.parse(jsonFileText(bytes, refused, { bytesMax: FILE_BYTES_MAX }))).data;
  if (!file) throw invalid;
  if (latin1(fromHex(file.clusterId)) !== cluster) throw ofAnotherCluster(path);
  const signed = fromHex(file.signed);
  const order = decoded((): Order => {
    if (file.type === "statement")
      return {
        type: "statement",
        signed: [signed, ...(file.later ?? []).map(fromHex)].map((bytes) => decodeSignedStatement(bytes)),
      };
    const list = decodeAddressList(signed);
    if (isRejection(list)) throw invalid;
    return { type: "addresses", list };
  });
  if (isRejection(order)) throw invalid;
  return order;
}

export function signatureProgressText(
  file: string,
  { administratorThreshold: needed }: View,
  options: { readonly have: number; readonly io: Io; readonly globals: Globals },
): string {
  const { have, io, globals } = options;
  if (globals.output === "json") return `${JSON.stringify({ file, signatures: have, needed })}\n`;
  const sign = `${programWord("kv", io)} sign ${shellPath(outputName(file))}`;
  const todo =
    have < needed
      ? `give it to another administrator, who runs: ${sign}`
      : `no more are needed; to apply the change, run: ${sign}${sameCluster(globals)}`;
  return `${outputName(file)} has ${have} of the ${needed} signatures that it needs; ${todo}\n`;
}
