/** `kv get`, and the options that the commands which read keys share. */

import { Option } from "commander";
import type { Consistency } from "../../client/base/kv-types.ts";
import { WITH_LEASES } from "../../client/base/with-leases.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { namer } from "../cluster/writer-names.ts";
import { Command } from "../input/command.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, base64Option, keyArgument } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import { addMirrorOptions, type FromMirrors, MIRROR_NOTES, usesMirrors } from "../mirror/read-options.ts";
import { EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeErr, writeOut } from "../terminal/io.ts";
import {
  type Columns,
  entryJson,
  entryTable,
  extraCells,
  type ShownEntry,
  STAMP_FIELDS,
} from "../terminal/result-text.ts";
import { printable } from "../terminal/text.ts";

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
    .helpText({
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
        "kv get greeting -o json",
        "kv get greeting --revision 12",
        "kv get greeting --stamps",
        "kv get names/elm --owner",
        "kv get session/7 --time-left",
        "kv get readme -o raw > copy-of-readme",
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
