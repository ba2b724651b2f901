/** `kv history` prints the versions of a key, `kv count` counts keys, and `kv compact` deletes old history. */

import { requireResult } from "../../client/base/results.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { stripAdvice } from "../../protocol/store/refusal-messages.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { namedList } from "../cluster/writer-names.ts";
import { Command } from "../input/command.ts";
import { globalsAndFormat, globalsOf } from "../input/globals.ts";
import { base64Option, boundsOf, keyArgument, type RangeBounds } from "../input/keys.ts";
import { limitOption, parseRevision } from "../input/numbers.ts";
import { type JointOptions, proposes, submitJoint, withJointOptions } from "../proposal/joint.ts";
import { changeJson, changeLine, type ShownChange, shownValue } from "../terminal/change-text.ts";
import { EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { waitingLines } from "../terminal/progress.ts";
import { STAMP_FIELDS, STAMP_HEADINGS, stampCells } from "../terminal/result-text.ts";
import { printable, tableText } from "../terminal/text.ts";
import { consistencyOption, type ReadFlags, revisionOption, stampsOption } from "./get.ts";

interface HistoryCommandOptions extends ReadFlags {
  readonly before?: bigint;
}

export function historyCommand(io: Io, end: (code: ExitCode) => void): Command {
  return new Command("history")
    .description("list the retained versions of a key, newest first")
    .bytesArgument("<key>", "key, 1 to 4096 bytes")
    .addOption(limitOption("versions"))
    .option("--before <revision>", "only versions before this revision", parseRevision)
    .option("--keys-only", "omit the values")
    .addOption(stampsOption())
    .addOption(base64Option())
    .addOption(consistencyOption())
    .helpText({
      notes:
        "Exit code 1 if no version is retained. -o simple prints the revision, put or delete, key and value, separated by tabs and with\n" +
        "control characters escaped. --stamps adds the time and writer after the revision.",
      json:
        'one line per version, {"type":"put","key","value","revision":"15","createRevision":"12","version":3} or ' +
        '{"type":"delete","key","revision":"16"}, with "lease" if there was one; keyBase64 and valueBase64 for bytes that are not UTF-8; ' +
        `also ${STAMP_FIELDS}`,
      examples: ["kv history greeting", "kv history greeting --stamps", "kv history greeting --limit 10 -o table"],
    })
    .action(async (key: string, options: HistoryCommandOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json", "table"]);
      const keyBytes = keyArgument(key, options);
      const { limit, before, keysOnly, consistency } = options;
      const stamps = options.stamps ?? format === "json";
      const how = { limit, before, keysOnly, consistency, stamps };
      const list = (kv: BytesKv) => writeVersions(io, format, namedList(kv, kv.history(keyBytes, how)), { stamps });
      const count = await withKv(globals, io, list, { consistency });
      if (count > 0) return;
      writeErr(io, `kv: not found: no version of ${printable(keyBytes)} is kept\n`);
      end(EXIT.NOT_FOUND);
    });
}

/** Returns the number of versions. */
export async function writeVersions(
  io: Io,
  format: "simple" | "json" | "table",
  versions: AsyncIterable<ShownChange>,
  { stamps = false } = {},
): Promise<number> {
  if (format === "json") return await writeLines(io, versions, changeJson);
  if (format === "simple") return await writeLines(io, versions, (version) => changeLine(version, { stamps }));
  const rows: string[][] = [];
  for await (const version of versions) {
    rows.push([String(version.revision), ...(stamps ? stampCells(version) : []), ...rowOf(version)]);
  }
  if (rows.length > 0) {
    const headings = ["REVISION", ...(stamps ? STAMP_HEADINGS : []), "CHANGE", "CREATED", "VERSION", "LEASE", "VALUE"];
    await writeOut(io, tableText(headings, rows));
  }
  return rows.length;
}

function rowOf(change: ShownChange): string[] {
  const { type } = change;
  if (change.type === "delete") return [type];
  const { createRevision, version, lease } = change;
  return [type, String(createRevision), String(version), lease ?? "", ...shownValue(change)];
}

export function countCommand(io: Io): Command {
  return new Command("count")
    .description("count keys at a single revision")
    .bytesOption("--prefix <prefix>", "only keys with this prefix")
    .bytesOption("--from <key>", "start of the key range (inclusive)")
    .bytesOption("--to <key>", "end of the key range (exclusive)")
    .addOption(revisionOption())
    .addOption(base64Option())
    .addOption(consistencyOption())
    .helpText({
      notes: "Without --prefix, --from or --to, the command counts all keys.",
      json: '{"count":3}',
      examples: ["kv count", "kv count --prefix user/"],
    })
    .action(async (options: ReadFlags & RangeBounds, command: Command) => {
      const globals = globalsOf(command);
      const range = boundsOf(options);
      const { revision, consistency } = options;
      const count = await withKv(globals, io, (kv) => kv.count({ ...range, revision, consistency }), { consistency });
      await writeOut(io, numberText(globals.output, "count", count));
    });
}

export function compactCommand(io: Io): Command {
  return withJointOptions(new Command("compact"), { compares: false })
    .description("discard the history before a revision (needs all rights, or --propose)")
    .argument("[revision]", "oldest revision that remains readable", parseRevision)
    .option("--all", "discard all history before the current revision")
    .helpText({
      notes:
        "The cluster also compacts old history automatically; see kv retention. Data that exists at REVISION or later is not affected.\n" +
        "Changes remain readable until they are 30 seconds old, so that running watches do not miss any. Disk space is then freed.\n" +
        "The command succeeds once no read returns them, which takes up to 40 seconds. --timeout limits each request, not this wait.\n" +
        "Exit code 4 if the history has already been compacted to a later revision.",
      json: '{"oldest":"12"}',
      examples: ["kv compact 12", "kv compact --all", "kv compact --all --propose"],
    })
    .action(async (revision: bigint | undefined, options: JointOptions & { all?: true }, command: Command) => {
      if (revision === undefined && !options.all)
        throw usageError("specify the oldest revision to keep, or discard all history with --all");
      if (revision !== undefined && options.all) throw usageError("specify either a revision or --all");
      const globals = globalsOf(command);
      if (proposes(options)) {
        const before = revision ?? (await withKv(globals, io, (kv) => kv.historyState())).revision;
        return await submitJoint(io, command, { type: "compact", revision: before });
      }
      const oldest = await withKv(globals, io, (kv) => compact(io, kv, revision)).catch((error: unknown) => {
        if (!hasCode(error, "NOT_PERMITTED")) throw error;
        throw new QuorateError(
          error.code,
          `${stripAdvice(error.message)}; administrators can compact together: kv compact ${revision ?? "--all"} --propose`,
          error.detail,
        );
      });
      if (revision !== undefined && oldest > revision) {
        const message = `the history before revision ${oldest} has already been compacted, including revision ${revision}`;
        throw new QuorateError("COMPACTED", message, { oldest });
      }
      await writeOut(io, numberText(globals.output, "oldest", oldest));
    });
}

/** Returns the oldest readable revision, once no read returns an older one. */
async function compact(io: Io, kv: BytesKv, before: bigint | undefined): Promise<bigint> {
  const oldest = await settledWrite(kv, kv.compact(before ?? (await kv.historyState()).revision), (result) =>
    BigInt(requireResult("compacted", result).oldest),
  );
  const [{ awaitCompaction }, { systemClock }] = await Promise.all([
    import("../../admin/route/compaction.ts"),
    import("../../client/base/clock.ts"),
  ]);
  const lines = waitingLines(io);
  await awaitCompaction({
    revision: oldest,
    clock: systemClock(),
    hasTakenEffect: async () => (await kv.historyState()).oldest >= oldest,
    onWait: (text) => lines.say(text, null),
  }).finally(lines.erase);
  return oldest;
}

/** In JSON, revisions are strings. */
export function numberText(format: Format, name: string, value: number | bigint): string {
  if (format === "raw") return String(value);
  if (format === "json") return `${JSON.stringify({ [name]: typeof value === "bigint" ? String(value) : value })}\n`;
  return format === "table" ? tableText([name.toUpperCase()], [[String(value)]]) : `${value}\n`;
}
