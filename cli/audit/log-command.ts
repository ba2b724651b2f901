/** `kv audit log`: prints the changes and statements in an archive while it executes them, oldest first. */

import { describeStatement } from "../../admin/review/describe.ts";
import {
  type Archive,
  type Audited,
  type AuditedChange,
  type AuditedClient,
  type AuditedStatement,
  type Replay,
  viewsOf,
} from "../../apps/audit/index.ts";
import type { LeaseId } from "../../client/base/lease.ts";
import { bytesOf, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { partyOf, shownName } from "../../protocol/governance/names.ts";
import type { Globals } from "../input/globals.ts";
import { trustedCluster } from "../input/trust.ts";
import { changeJson, changeLine, type ShownChange } from "../terminal/change-text.ts";
import { EXIT, type ExitCode } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { oneLine, printableText, timeText } from "../terminal/text.ts";
import { openArchive, visit } from "./opened.ts";

/** All bounds are inclusive. */
export interface LogRequest {
  readonly directory: string;
  /** Null shows all keys, and administrators' statements too. */
  readonly keys: ((key: string) => boolean) | null;
  /** The writer filter: a name, a party, or the first digits of an id or key. */
  readonly writer: string | null;
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly fromRevision: number;
  readonly toRevision: number;
  readonly keysOnly: boolean;
  readonly anyCluster: true | undefined;
  readonly format: "simple" | "json";
}

/** Output buffer size. A small batch can print a lot, because a put can reuse a key's existing large value. */
const PENDING_LENGTH_MAX = 64 * 1024;

interface Who {
  readonly key: string;
  readonly name: string | null;
}

export async function printLog(io: Io, globals: Globals, request: LogRequest): Promise<ExitCode> {
  const archive = await openArchive(trustedCluster(globals, request.directory, request), request.directory);
  const { sinceMs, untilMs, fromRevision, toRevision } = request;
  const warn = (text: string): void => writeErr(io, `kv: ${oneLine(text)}\n`);
  let whole = true;
  let begun = false;
  let isCovered = true;
  /** Administrators' statements have no revision, so the filters use that of the preceding change. */
  let revision = 0;
  let endMs = 0;
  await visit(archive, {
    begin({ executor }) {
      const { instance, timestampMs } = executor.applied;
      revision = executor.revision;
      const lacksSome = !begun && instance > 0 && sinceMs <= timestampMs && fromRevision <= revision;
      if (lacksSome) warn(`the archive begins after revision ${revision}, ${timeText(timestampMs)}`);
      // The batch at `timestampMs` and the change at `revision` are in the snapshot, not in the log.
      const endsBefore = untilMs <= timestampMs || toRevision <= revision;
      if (lacksSome && (sinceMs > 0 || fromRevision > 0 || endsBefore)) isCovered = false;
      if (!isCovered) io.endWithStdout?.(false);
      begun = true;
      endMs = timestampMs;
    },
    async batch(audited, replay) {
      let text = "";
      for (const each of audited) {
        if (each.type === "change") revision = each.revision;
        const isWithin =
          each.timeMs >= sinceMs && each.timeMs <= untilMs && revision >= fromRevision && revision <= toRevision;
        if (isWithin) text += lineOf(each, { archive, replay, request });
        if (text.length < PENDING_LENGTH_MAX) continue;
        await writeOut(io, text);
        text = "";
      }
      if (text !== "") await writeOut(io, text);
      revision = replay.executor.revision;
      endMs = replay.executor.applied.timestampMs;
      return endMs <= untilMs && revision <= toRevision;
    },
    finding({ type, text }) {
      whole = false;
      io.endWithStdout?.(false);
      warn(`${type}: ${text}`);
    },
    remark: warn,
  });
  if (!whole) return EXIT.REFUSED;
  if (reachesBeyond(request, { revision, endMs })) {
    warn(`the archive ends at revision ${revision}, ${timeText(endMs)}; update it with kv audit follow`);
    return EXIT.NOT_FOUND;
  }
  return isCovered ? EXIT.OK : EXIT.NOT_FOUND;
}

/** Without an end, a request means "up to the archive's end", unless it also begins after that. */
function reachesBeyond(request: LogRequest, { revision, endMs }: { revision: number; endMs: number }): boolean {
  const { sinceMs, untilMs, fromRevision, toRevision } = request;
  if (toRevision <= revision || untilMs <= endMs) return false;
  return Number.isFinite(Math.min(toRevision, untilMs)) || sinceMs > endMs || fromRevision > revision + 1;
}

interface Context {
  readonly archive: Archive;
  readonly replay: Replay;
  readonly request: LogRequest;
}

/** Empty if the filters exclude the record. */
function lineOf(audited: Audited, context: Context): string {
  const { keys } = context.request;
  if (audited.type === "statement") return keys ? "" : statementLine(audited, context);
  if (audited.type !== "change") return keys ? "" : clientLine(audited, context);
  return keys && !keys(audited.key) ? "" : keyLine(audited, context.request);
}

function isWanted(writer: string | null, writers: readonly Who[]): boolean {
  if (writer === null) return true;
  const isDigits = /^[0-9a-f]{8,}$/.test(writer);
  return writers.some(
    ({ key, name }) =>
      (isDigits && key.startsWith(writer)) || (name !== null && [name, partyOf(name)].includes(writer)),
  );
}

function keyLine(change: AuditedChange, { writer: wanted, keysOnly, format }: LogRequest): string {
  const { timeMs, name, put } = change;
  const writer = change.writer === null ? null : hex(change.writer);
  if (!isWanted(wanted, writer === null ? [] : [{ key: writer, name }])) return "";
  const made = { keyBytes: bytesOf(change.key), revision: BigInt(change.revision), timeMs, writer, writerName: name };
  const shown: ShownChange = put
    ? {
        ...{ type: "put", ...made, ...(keysOnly ? {} : { value: put.value }) },
        ...{
          createRevision: BigInt(put.createRevision),
          version: BigInt(put.version),
          lease: hex(put.lease) as LeaseId,
        },
      }
    : { type: "delete", ...made };
  return `${format === "json" ? changeJson(shown) : changeLine(shown, { stamps: true })}\n`;
}

function clientLine({ type, instance, timeMs, ...ids }: AuditedClient, { replay, request }: Context): string {
  const who = (id: string): Who => ({ key: hex(id), name: replay.executor.governed.names.get(id) });
  const [client, sender] = [who(ids.client), who(ids.sender)];
  if (!isWanted(request.writer, [sender])) return "";
  if (request.format === "json") return `${JSON.stringify({ type, client, sender, timeMs, instance })}\n`;
  return `-\t${timeText(timeMs)}\t${shownName(sender.name, sender.key)}\t${type}\t${shownName(client.name, client.key)}\n`;
}

/** A refusal is attributed to the sender, who may have replayed the statement without its signers' knowledge. */
function statementLine(audited: AuditedStatement, context: Context): string {
  const { statement, instance, timeMs, refusal } = audited;
  const { archive, replay, request } = context;
  const nameOf = (digits: string): string | null => replay.executor.governed.names.get(latin1(fromHex(digits)));
  const signers = statement.signatures.map(({ key }) => ({ key: hex(key), name: nameOf(hex(key)) }));
  const sender = { key: hex(audited.sender), name: nameOf(hex(audited.sender)) };
  const authors = refusal === null ? signers : [sender];
  if (!isWanted(request.writer, authors)) return "";
  const names = {
    get: (digits: string) => nameOf(digits) ?? undefined,
    has: (digits: string) => nameOf(digits) !== null,
  };
  const description = describeStatement({ crypto: archive.crypto, chain: viewsOf(archive), names }, statement);
  const { type, title, fields } = { ...description, ...(request.keysOnly && description.withoutValues) };
  if (request.format === "json") {
    return `${JSON.stringify({ type: "statement", statement: type, title, fields, refusal, signers, sender, timeMs, instance })}\n`;
  }
  const who = authors.map(({ key, name }) => shownName(name, key)).join(", ");
  const what = refusal === null ? title : `refused (${printableText(refusal)}): ${title}`;
  const detail = fields.map(({ label, value }) => `${label}: ${value}`).join("; ");
  return `${["-", timeText(timeMs), who, "statement", what, detail].join("\t").trimEnd()}\n`;
}
