/** Implements `kv verify`: reads, checks and reports on the files. It works offline, and needs no identity. */

import { createReadStream } from "node:fs";
import { writeFile } from "node:fs/promises";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { isVerdictCurrent, type Judgement, judgeFiles, type Verdict } from "../../client/proofs/judge-files.ts";
import { contradictionRows, type Names, rowsText, verdictText } from "../../client/proofs/verdict-text.ts";
import { PRIVATE_MODE } from "../../platform/replace-file.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { fingerprintOf } from "../../protocol/governance/charter.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { SAVED_BYTES_MAX } from "../../protocol/proofs/saved-text.ts";
import { charterNames } from "../cluster/charter-names.ts";
import { isStdin } from "../input/piped-files.ts";
import { ACCEPT_FORMER, damagedViewsText, knowledgeLines } from "../snapshot/text.ts";
import { knownViews } from "../snapshot/verified.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, readAll, writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { printableText } from "../terminal/text.ts";
import { contradictionJson, jsonPieces, verdictJson } from "./verdict-json.ts";

export interface Verifying {
  readonly paths: readonly string[];
  readonly cluster: ClusterChoice;
  readonly format: "simple" | "json";
  readonly formerView?: true;
  /** Where to write the evidence of a contradiction. */
  readonly evidence?: string;
}

const FORMER_KEYS = `the file relies on keys that the cluster has retired, so anyone who kept those keys could have forged it; ${ACCEPT_FORMER}`;

/** @throws CommandExit (refused) if a file is not valid, or receipts contradict each other */
export async function verifyFiles(io: Io, { paths, cluster, format, formerView, evidence }: Verifying): Promise<void> {
  const known = await knownViews(cluster);
  if (known.damaged) throw usageError(damagedViewsText(known));
  const warn = (text: string): void => writeErr(io, `kv: warning: ${text}\n`);
  const names = charterNames(cluster, warn);
  const { genesis } = clusterOf(nodeCrypto, cluster.file);
  const files: Uint8Array[] = [];
  for (const path of paths) files.push(await contentOf(io, path));
  const judged = judgeFiles({ crypto: nodeCrypto, genesis, chain: known.chain }, files);
  const verdicts = judged.verdicts.map(
    (verdict): Verdict =>
      !formerView && isFormer(verdict) ? { type: "refused", reason: "NOT_CURRENT", message: FORMER_KEYS } : verdict,
  );
  const { contradictions } = judged;
  const shown = paths.map((path) => (path === "-" ? "stdin" : printableText(path)));
  const failure = failureOf(shown, { verdicts, contradictions });
  if (format === "json") {
    const json = {
      ...{ valid: failure === null, cluster: hex(genesis), knownView: known.chain.newest.id },
      files: verdicts.map((verdict, at) => verdictJson(paths[at] as string, verdict, names)),
      contradictions: contradictions.map((found) => contradictionJson(found, names)),
    };
    for (const piece of jsonPieces(json)) await writeOut(io, piece);
    await writeOut(io, "\n");
  } else {
    const against = rowsText(`checked against ${cluster.path}`, [
      ["fingerprint", fingerprintOf({ genesis })],
      ["known", ...knowledgeLines(known)],
    ]);
    const blocks = [...blocksOf(shown, { verdicts, contradictions }, names), against];
    writeReport(io, "stdout", blocks.join("\n"));
  }
  if (evidence !== undefined && judged.evidence !== null) await saveEvidence(evidence, judged.evidence);
  if (failure === null) return;
  const kept =
    evidence === undefined ? "; to show it to others, add --evidence FILE" : `; the evidence is in ${evidence}`;
  throw new CommandExit(EXIT.REFUSED, failure + (judged.evidence === null ? "" : kept));
}

type Outcome = Pick<Judgement, "verdicts" | "contradictions">;

function isFormer(verdict: Verdict): boolean {
  return verdict.type !== "refused" && !isVerdictCurrent(verdict);
}

function blocksOf(paths: readonly string[], { verdicts, contradictions }: Outcome, names: Names): string[] {
  return [
    ...verdicts.map((verdict, at) => verdictText(paths[at] as string, verdict, names)),
    ...contradictions.map((found) => rowsText(pairText(paths, found.between), contradictionRows(found, names))),
  ];
}

function pairText(paths: readonly string[], between: readonly number[]): string {
  return `${between.map((at) => paths[at]).join(" and ")} contradict each other`;
}

function failureOf(paths: readonly string[], { verdicts, contradictions }: Outcome): string | null {
  if (contradictions[0]) return pairText(paths, contradictions[0].between);
  const refused = paths.filter((_, at) => verdicts[at]?.type === "refused");
  if (refused.length === 0) return null;
  return refused.length === 1
    ? `${refused[0]} is not valid`
    : `${refused.length} of ${paths.length} files are not valid`;
}

/** For an oversized file, returns a zero buffer that the verifier rejects for its size. */
export async function contentOf(io: Io, path: string): Promise<Uint8Array> {
  try {
    const stream = isStdin(path) ? io.stdin : createReadStream(path);
    return (await readAll(stream, SAVED_BYTES_MAX)) ?? new Uint8Array(SAVED_BYTES_MAX + 1);
  } catch (cause) {
    throw usageError(`${path} cannot be read ${systemCause(cause)}`);
  }
}

async function saveEvidence(path: string, text: string): Promise<void> {
  try {
    await writeFile(path, text, { flag: "wx", mode: PRIVATE_MODE });
  } catch (cause) {
    throw usageError(`the evidence cannot be written to ${path} ${systemCause(cause)}; specify a new file`);
  }
}
