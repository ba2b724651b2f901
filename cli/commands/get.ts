/** `kv get` and `kv delete`. Both exit with code 1 when the key does not exist. A prefix without keys is no failure. */

import { Option } from "commander";
import type { Consistency, DeletedRange } from "../../client/base/kv-types.ts";
import { deletedOf } from "../../client/base/results.ts";
import { WITH_LEASES } from "../../client/base/with-leases.ts";
import { compare, op } from "../../client/kv/operations.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { namer } from "../cluster/writer-names.ts";
import { Command } from "../input/command.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option, keyArgument, prefixToDelete } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import { addMirrorOptions, type FromMirrors, MIRROR_NOTES, usesMirrors } from "../mirror/read-options.ts";
import { type JointOptions, proposes, submitJoint, withJointOptions } from "../proposal/joint.ts";
import { EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { progressOn } from "../terminal/progress.ts";
import {
  type Columns,
  deletedRangeText,
  deletedText,
  entryJson,
  entryTable,
  extraCells,
  type ShownEntry,
  STAMP_FIELDS,
} from "../terminal/result-text.ts";
import { printable } from "../terminal/text.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "./receipt.ts";

/** The options of the commands that read keys. Each command has some of them. */
export interface ReadFlags extends ArgumentForm {
  readonly consistency: Consistency;
  readonly revision?: bigint;
  readonly limit?: number;
  readonly keysOnly?: true;
  readonly stamps?: true;
  readonly owner?: true;
}

interface GetOptions extends ReadFlags, FromMirrors {
  readonly timeLeft?: true;
}

export function consistencyOption(): Option {
  const text = "linearizable: read from a quorum; local: read from one replica, whose response may be stale or wrong";
  return new Option("--consistency <how>", text).choices(["linearizable", "local"]).default("linearizable");
}

export function stampsOption(): Option {
  return new Option("--stamps", "also show when and by which client it was written");
}

export function ownerOption(): Option {
  return new Option("--owner", "also show the party that owns the key under a rule of kind owned, or -");
}

export function revisionOption(): Option {
  return new Option("--revision <revision>", "read the store as it was at this revision").argParser(parseRevision);
}

export function getCommand(io: Io, end: (code: ExitCode) => void): Command {
  return addMirrorOptions(new Command("get"), ["consistency", "revision", "owner", "timeLeft"])
    .description("read a value")
    .bytesArgument("<key>", "key, 1 to 4096 bytes")
    .addOption(consistencyOption())
    .addOption(revisionOption())
    .addOption(stampsOption())
    .addOption(ownerOption())
    .option("--time-left", "also show the seconds until the key's TTL or lease ends, or - for a permanent key")
    .addOption(base64Option())
    .helpTail({
      notes:
        "Exit code 1 if the key does not exist. -o raw writes only the bytes of the value, without a newline. On a terminal, control\n" +
        "characters are escaped as \\x1b and so on; a file or a pipe gets them unchanged. --stamps prints the revision, time and writer\n" +
        "on a line before the value, and --owner and --time-left print their fields there.\n" +
        `${MIRROR_NOTES}`,
      json:
        '{"key","value","createRevision":"12","modRevision":"15","version":3}, or null when the key does not exist; ' +
        `keyBase64 and valueBase64 for bytes that are not UTF-8; "lease" if the key expires; from a mirror "leaseUnknown":true; also ${STAMP_FIELDS}; --owner adds "owner" (a party, or null), and --time-left "timeLeftMs" (null for a permanent key)`,
      examples: [
        "kv get greeting",
        "kv get greeting --stamps",
        "kv get names/elm --owner",
        "kv get session/7 --time-left",
        "kv get readme -o raw > copy-of-readme",
        "kv get greeting -o json",
        "kv get greeting --revision 12",
        "kv get pub/alice --mirror http://127.0.0.1:7300",
      ],
    })
    .action(async (key: string, options: GetOptions, command: Command) => {
      const globals = globalsOf(command);
      const keyBytes = keyArgument(key, options);
      const { consistency, revision, owner = false, timeLeft = false } = options;
      const extra = (owner && "--owner") || (options.stamps && "--stamps") || (timeLeft && "--time-left");
      if (extra && globals.output === "raw") throw usageError(`-o raw writes only the value; omit ${extra}`);
      const stamps = options.stamps ?? globals.output === "json";
      const read = async (kv: BytesKv) => {
        const how = { revision, stamps, owner, timeLeft, [WITH_LEASES]: globals.output === "json" };
        const found = await kv.get(keyBytes, how);
        return found && stamps ? await namer(kv)(found) : found;
      };
      const fromMirrors = async () => {
        const { withMirrors } = await import("../mirror/read-mirrors.ts");
        const found = await withMirrors(globals, io, options, (mirror) => mirror.get(keyBytes));
        return found && { ...found, leaseUnknown: true as const };
      };
      const entry = await (usesMirrors(options) ? fromMirrors() : withKv(globals, io, read, { consistency }));
      if (entry) return await writeEntry(io, globals.output, { ...entry, key: keyBytes }, { stamps, owner, timeLeft });
      if (globals.output === "json") await writeOut(io, "null\n");
      writeErr(io, `kv: not found: ${printable(keyBytes)}\n`);
      end(EXIT.NOT_FOUND);
    });
}

async function writeEntry(
  io: Io,
  format: Format,
  entry: ShownEntry & { value: Uint8Array },
  columns: Columns,
): Promise<void> {
  if (format === "json") return await writeOut(io, `${entryJson(entry)}\n`);
  if (format === "table") return await writeOut(io, entryTable([entry], columns));
  const cells = [...(columns.stamps ? [entry.modRevision] : []), ...extraCells(entry, columns)];
  if (cells.length > 0) await writeOut(io, `${cells.join("\t")}\n`);
  await writeOut(io, entry.value);
  if (format === "simple") await writeOut(io, "\n");
}

interface DeleteOptions extends JointOptions, ArgumentForm, ReceiptOption {
  readonly ifRevision?: bigint;
  readonly prefix?: string;
}

export function deleteCommand(io: Io, end: (code: ExitCode) => void): Command {
  return withJointOptions(new Command("delete"))
    .description("delete a key")
    .bytesArgument("[key]", "key, 1 to 4096 bytes")
    .option("--if-revision <revision>", "delete only if the key is at this revision", parseRevision)
    .bytesOption("--prefix <prefix>", "delete all keys with this prefix instead of a single key")
    .addOption(receiptOption())
    .addOption(base64Option())
    .helpTail({
      notes: `Exit code 1 if the key does not exist; a receipt then proves that. For a prefix, it is 0 even if no key was deleted.\n${RECEIPT_NOTE}`,
      json: '{"key","deleted":true,"revision":"16"}, for a prefix {"deleted":3,"revision":"16"}; keyBase64 for bytes that are not UTF-8',
      examples: ["kv delete greeting", "kv delete lock --if-revision 12", "kv delete --prefix session/"],
    })
    .action(async (key: string | undefined, options: DeleteOptions, command: Command) => {
      const globals = globalsOf(command);
      if (options.prefix !== undefined) return await deletePrefix(io, command, key);
      if (key === undefined) {
        return command.error("error: missing required argument 'key'", { code: "commander.missingArgument" });
      }
      const keyBytes = keyArgument(key, options);
      if (proposes(options)) {
        const conditions =
          options.ifRevision === undefined ? [] : [compare(keyBytes).modRevision("=", options.ifRevision)];
        return await submitJoint(io, command, { type: "write", if: conditions, do: [op.delete(keyBytes)] });
      }
      const condition = options.ifRevision === undefined ? {} : { ifRevision: options.ifRevision };
      await writeWithReceipt(io, command, {
        write: (kv) => settledWrite(kv, kv.delete(keyBytes, condition), deletedOf),
        async report(outcome) {
          await writeOut(io, deletedText(globals.output, { key: keyBytes, ...outcome }));
          if (outcome.deleted) return;
          writeErr(io, `kv: not found: ${printable(keyBytes)}\n`);
          end(EXIT.NOT_FOUND);
        },
        done: ({ revision, deleted }) => ({ type: "delete", keys: keyBytes, revision, deleted: Number(deleted) }),
      });
    });
}

async function deletePrefix(io: Io, command: Command, key: string | undefined): Promise<void> {
  const options = command.opts<DeleteOptions>();
  const globals = globalsOf(command);
  if (key !== undefined || options.ifRevision !== undefined) {
    throw usageError("--prefix cannot be used together with KEY or --if-revision");
  }
  const prefix = prefixToDelete(argumentIn(options.prefix ?? "", options, "--prefix"));
  if (proposes(options)) return await submitJoint(io, command, { type: "write", do: [op.deleteRange({ prefix })] });
  await writeWithReceipt(io, command, {
    write: (kv) => deleteWithProgress(io, kv, prefix),
    report: (outcome) => writeOut(io, deletedRangeText(globals.output, outcome)),
    done: ({ revision, deleted }) => ({ type: "delete", keys: { prefix }, revision, deleted }),
  });
}

/** `Kv.deletePrefix` with a progress line. Its parts are imported on use, so that they do not delay `kv --help`. */
async function deleteWithProgress(io: Io, kv: BytesKv, prefix: Uint8Array): Promise<DeletedRange> {
  const [{ bytes }, { Commands }, ranges, { Scope }] = await Promise.all([
    import("../../client/base/codecs.ts"),
    import("../../client/commands/commands.ts"),
    import("../../client/commands/ranges.ts"),
    import("../../client/commands/scope.ts"),
  ]);
  const commands = new Commands(kv.service);
  const progress = progressOn(io, { label: "deleted", unit: "keys" });
  const show = (count: number): void => progress.update(() => ({ count, share: null }));
  return await ranges.deletePrefix(commands, new Scope(bytes), prefix, {}, show).finally(progress.end);
}
