/**
 * The public file with a statement or a list of addresses that administrators sign one after the other, each on their
 * own machine (`--sign-only`, `kv sign`).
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
import { keySchema } from "../../protocol/membership/cluster.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  type SignedStatement,
} from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Globals } from "../input/globals.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { outputName, writeOutput } from "../input/piped-files.ts";
import { type Io, writeVerbatim } from "../terminal/io.ts";

/** Default validity of a `--sign-only` statement: long enough to circulate the file. */
export const SIGN_ONLY_VALID_MS = 24 * 60 * 60_000;

/** Large enough for the largest statement, hex-encoded in a UTF-16 file. */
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
export function writeOrderFile(io: Io, path: string, cluster: Digest, order: Order): void {
  const signed = order.type === "statement" ? encodeSignedStatement(order.signed) : encodeAddressList(order.list);
  const file = { format: 1, clusterId: hex(cluster), type: order.type, signed: hex(signed) };
  writeOutput(io, path, `${JSON.stringify(file, null, 2)}\n`);
}

export function outdated(path: string): QuorateError {
  const message = `${path} was signed for a view other than the latest one known locally; create it again, and have it signed again`;
  return new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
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
  if (latin1(fromHex(file.clusterId)) !== cluster) {
    throw new QuorateError(
      "CLUSTER_MISMATCH",
      `${path} belongs to another cluster; specify a file that was created for this one`,
      {
        path,
      },
    );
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

export function signatureProgressText(
  file: string,
  { administratorThreshold: needed }: View,
  options: { readonly signatures: readonly unknown[]; readonly io: Io; readonly globals: Globals },
): string {
  const { signatures, io, globals } = options;
  const have = signatures.length;
  if (globals.output === "json") return `${JSON.stringify({ file, signatures: have, needed })}\n`;
  const sign = `${programWord("kv", io)} sign ${shellPath(outputName(file))}`;
  const todo =
    have < needed
      ? `give it to another administrator, who runs: ${sign}`
      : `no more are needed; to apply the change, run: ${sign}${sameCluster(globals)}`;
  return `${outputName(file)} has ${have} of the ${needed} signatures that it needs; ${todo}\n`;
}

export function writeStatementFile(
  { io, globals }: { readonly io: Io; readonly globals: Globals },
  path: string,
  view: View,
  signed: SignedStatement,
): Promise<void> {
  writeOrderFile(io, path, view.cluster, { type: "statement", signed });
  return writeVerbatim(io, signatureProgressText(path, view, { ...signed, io, globals }));
}
