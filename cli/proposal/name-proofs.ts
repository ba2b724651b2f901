/**
 * Writes and reads the proofs of the names in a proposal file. A proposal can be exported and signed without them, so
 * every failure is only a warning.
 */

import { existsSync, statSync, writeFileSync } from "node:fs";
import {
  NAME_PROOFS_SUFFIX,
  nameProofsText,
  proveNames,
  readNameProofs,
  selectNamings,
} from "../../admin/ballots/name-proofs.ts";
import {
  namedKeysOf,
  PROPOSAL_FILE_BYTES_MAX,
  type ProposalFile,
  readProposalFile,
} from "../../admin/ballots/proposal-file.ts";
import type { Governance } from "../../admin/governance.ts";
import type { ProvenName } from "../../admin/review/offline.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { utf8 } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import { readCharterNames } from "../cluster/charter-names.ts";
import { isStdin, isStdout } from "../input/piped-files.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { printableText } from "../terminal/text.ts";
import type { Invocation } from "./connection.ts";

function warn(io: Io, what: string, error: unknown): null {
  if (hasCode(error, "ABORTED")) throw error;
  const why = error instanceof QuorateError ? printableText(error.message) : systemCause(error);
  writeErr(io, `warning: ${what}: ${why}\n`);
  return null;
}

/** @throws QuorateError CONFIG_INVALID, and the errors of the file system */
function readStatements(path: string): SignedStatement[] {
  if (!existsSync(path)) return [];
  // Reading a pipe could wait for ever.
  if (!statSync(path).isFile()) throw new QuorateError("CONFIG_INVALID", `${path} is not a file`, { path });
  return readNameProofs(readLimited(path, PROPOSAL_FILE_BYTES_MAX), path);
}

/** Returns the path of the proofs; null if the proposal went to a pipe, or no statement names its keys. */
export async function writeNameProofs(
  io: Io,
  { route }: Governance,
  { path, text }: { readonly path: string; readonly text: string },
): Promise<string | null> {
  if (isStdout(path) || !statSync(path).isFile()) return null;
  const beside = path + NAME_PROOFS_SUFFIX;
  try {
    const file = readProposalFile(nodeCrypto, utf8(text), { name: path, chain: route.session.chain });
    const { entries } = await route.parts.reads.log({ limit: Number.MAX_SAFE_INTEGER });
    const statements = selectNamings(nodeCrypto, entries, namedKeysOf(nodeCrypto, file));
    if (statements.length === 0) return null;
    // The user has not named this path, so only earlier proofs may be overwritten.
    readStatements(beside);
    writeFileSync(beside, nameProofsText(statements));
    return beside;
  } catch (error) {
    return warn(io, `${beside} was not written`, error);
  }
}

/** From the charter next to the cluster file, and the proofs next to the proposal file. */
export function readProvenNames(
  { io, cluster }: Invocation,
  { path, file }: { readonly path: string; readonly file: ProposalFile },
): Map<string, ProvenName> {
  const attempt = <T>(what: string, read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      return warn(io, `${what} is ignored`, error);
    }
  };
  const beside = path + NAME_PROOFS_SUFFIX;
  const founding = attempt("the charter", () => readCharterNames(cluster));
  const statements = isStdin(path) ? null : attempt(beside, () => readStatements(beside));
  const evidence = { chain: file.chain, founding: founding ?? new Map(), statements: statements ?? [] };
  return proveNames(nodeCrypto, namedKeysOf(nodeCrypto, file), evidence);
}
