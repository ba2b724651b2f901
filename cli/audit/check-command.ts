/** `kv audit check`: replays an archive, reports its problems, and checks receipts against it. */

import {
  type Archive,
  type Finding,
  type Judgement,
  type Moment,
  NoteJudge,
  type Stretch,
  viewsOf,
} from "../../apps/audit/index.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { fingerprintOf } from "../../protocol/governance/charter.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { Note } from "../../protocol/proofs/note.ts";
import { parseReceipt } from "../../protocol/proofs/receipt.ts";
import { isRefusal } from "../../protocol/proofs/refusal.ts";
import { withSavedText } from "../../protocol/proofs/saved-text.ts";
import { statementOf } from "../../protocol/proofs/statement.ts";
import { openNote } from "../../protocol/proofs/verify.ts";
import type { Globals } from "../input/globals.ts";
import { trustedCluster } from "../input/trust.ts";
import { contentOf } from "../receipt/verify-files.ts";
import { ACCEPT_FORMER } from "../snapshot/text.ts";
import { EXIT, type ExitCode } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { lineOn } from "../terminal/progress.ts";
import { printableText, timeText } from "../terminal/text.ts";
import { openArchive, visit } from "./opened.ts";

/** Precedence of the verdicts from different parts of the archive: the highest wins. */
const WEIGHTS = { outside: 0, true: 1, false: 2, invalid: 3 } as const;

const BOTH_OF_OLD_KEYS: Judgement = {
  verdict: "outside",
  why: "the receipt matches the archive, but anyone holding replaced keys could have forged both the receipt and that part of the archive",
};

interface Judged {
  readonly file: string;
  /** Null if the file is not a valid receipt. */
  readonly note: Note | null;
  /** Whether the receipt is signed by current keys. */
  readonly current: boolean;
  verdict: Judgement["verdict"] | "invalid";
  why: string;
}

interface Report {
  readonly stretches: Stretch[];
  readonly findings: Finding[];
  readonly remarks: string[];
  readonly receipts: readonly Judged[];
  changes: number;
  statements: number;
}

export interface CheckRequest {
  readonly directory: string;
  readonly files: readonly string[];
  readonly format: "simple" | "json";
  readonly formerView?: true;
  readonly anyCluster?: true;
}

export async function checkArchive(io: Io, globals: Globals, request: CheckRequest): Promise<ExitCode> {
  const archive = await openArchive(trustedCluster(globals, request.directory, request), request.directory);
  const receipts: Judged[] = [];
  for (const file of request.files) receipts.push(await readReceipt(io, archive, file));
  const line = lineOn(io);
  const report = await reportOn(archive, receipts, (instance) => {
    line.draw(() => `executing · instance ${instance} of ${archive.tail.last.instance}`);
  }).finally(() => line.erase());
  // An end that relies on replaced keys is a finding.
  const isWhole = report.findings.length === 0;
  const isFormer = isWhole && !request.formerView && report.stretches.some(({ restsOnOldKeys }) => restsOnOldKeys);
  const code = isFormer ? EXIT.REFUSED : exitCodeOf(report);
  await writeOut(io, request.format === "json" ? jsonOf(archive, report, code === EXIT.OK) : textOf(archive, report));
  if (isFormer) writeErr(io, `kv: the archive begins at a snapshot that relies on replaced keys; ${ACCEPT_FORMER}\n`);
  return code;
}

function exitCodeOf({ findings, receipts }: Report): ExitCode {
  const worst = receipts.map(({ verdict }) => verdict);
  if (findings.length > 0 || worst.includes("false") || worst.includes("invalid")) return EXIT.REFUSED;
  return worst.includes("outside") ? EXIT.NOT_FOUND : EXIT.OK;
}

/** @throws CommandExit (usage) if the file cannot be read */
async function readReceipt(io: Io, archive: Archive, file: string): Promise<Judged> {
  const { crypto, tail } = archive;
  const { genesis } = clusterOf(crypto, tail.clusterFile);
  const saved = await contentOf(io, file);
  try {
    const { note, current } = withSavedText(saved, (text) => {
      const parts = parseReceipt(text);
      const opened = openNote({ crypto, genesis, chain: viewsOf(archive) }, parts);
      // Only the signed note is verified below, so check that the receipt's values match it.
      statementOf(crypto, opened.note, parts);
      return opened;
    });
    return { file, note, current, verdict: "outside", why: "nothing was executed" };
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return { file, note: null, current: false, verdict: "invalid", why: error.message };
  }
}

async function reportOn(archive: Archive, receipts: Judged[], onProgress: (instance: number) => void): Promise<Report> {
  const report: Report = { stretches: [], findings: [], remarks: [], receipts, changes: 0, statements: 0 };
  const valid = receipts.filter((receipt): receipt is Judged & { note: Note } => receipt.note !== null);
  const notes = valid.map(({ note }) => note);
  let judge: NoteJudge | null = null;
  await visit(archive, {
    begin(replay) {
      judge = new NoteJudge(archive.crypto, notes, replay.base());
    },
    batch(audited, { executor }) {
      for (const each of audited) {
        report[each.type === "change" ? "changes" : "statements"]++;
        if (each.type === "change") judge?.take(each);
      }
      onProgress(executor.applied.instance);
      return true;
    },
    end(stretch) {
      report.stretches.push(stretch);
      for (const [at, found] of (judge?.verdicts(stretch.last) ?? []).entries()) {
        const receipt = valid[at] as Judged;
        const judgement = stretch.restsOnOldKeys ? discountOldKeys(found, receipt) : found;
        if (WEIGHTS[judgement.verdict] >= WEIGHTS[receipt.verdict]) Object.assign(receipt, judgement);
      }
    },
    finding: (finding) => report.findings.push(finding),
    remark: (text) => report.remarks.push(text),
  });
  return report;
}

/** A part of the archive that retired keys could have forged refutes no receipt, and confirms none of retired keys. */
function discountOldKeys(found: Judgement, { current }: Judged): Judgement {
  if (found.verdict !== "false") return found.verdict === "true" && !current ? BOTH_OF_OLD_KEYS : found;
  const doubt = "anyone holding replaced keys could have forged that part of the archive";
  return { verdict: "outside", why: `${found.why}, but ${doubt}` };
}

function jsonOf(archive: Archive, report: Report, valid: boolean): string {
  const { directory, tail } = archive;
  const { stretches, findings, remarks, receipts, changes, statements } = report;
  const moment = ({ instance, revision, timeMs }: Moment) => ({ instance, revision: String(revision), timeMs });
  return `${JSON.stringify({
    valid,
    ...{ directory, cluster: hex(clusterOf(archive.crypto, tail.clusterFile).genesis), whole: findings.length === 0 },
    ...{ instance: tail.last.instance, digest: hex(tail.last.digest), view: viewsOf(archive).newest.id },
    executed: stretches.map(({ after, last }) => ({ after: moment(after), last: moment(last) })),
    ...{ changes, statements, findings, remarks },
    receipts: receipts.map(({ file, note, verdict, why }) => ({
      file,
      kind: note?.kind ?? null,
      verdict,
      why: why || null,
    })),
  })}\n`;
}

const VERDICTS = { true: "true", false: "FALSE", outside: "outside the archive", invalid: "INVALID" } as const;

function textOf(archive: Archive, report: Report): string {
  const { directory, tail, known } = archive;
  const { stretches, findings, remarks, receipts, changes, statements } = report;
  const trust = known ? "from --cluster" : "taken from the archive, not verified; use --cluster";
  const rows = [
    ["fingerprint", `${fingerprintOf(clusterOf(archive.crypto, tail.clusterFile))} (${trust})`],
    ["view", `${viewsOf(archive).newest.id} (the newest known locally)`],
    ...stretches.map((stretch) => ["executed", stretchText(stretch)]),
    ["changes", `${changes} to keys, ${statements} by administrators`],
    ["end", `instance ${tail.last.instance}, history digest ${hex(tail.last.digest)}`],
    ...findings.map(({ type, text }) => [type, text]),
    ...remarks.map((text) => ["note", text]),
    ...receipts.map(({ file, verdict, why }) => ["receipt", `${file} is ${VERDICTS[verdict]}${why && `: ${why}`}`]),
  ];
  const lines = rows.map(([label = "", text]) => `${label.padEnd(13)} ${text}`);
  const first = `${directory} is ${findings.length === 0 ? "whole" : "NOT whole"}`;
  return `${[first, ...lines].map(printableText).join("\n")}\n`;
}

function stretchText({ after, last }: Stretch): string {
  const start = after.instance === 0 ? "the founding" : `a snapshot at ${momentText(after)}`;
  return `from ${start} to ${momentText(last)}`;
}

function momentText({ instance, revision, timeMs }: Moment): string {
  return `instance ${instance} (revision ${revision}, ${timeText(timeMs)})`;
}
