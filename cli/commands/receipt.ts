/** `kv receipt`. The implementation is loaded on demand. */

import { InvalidArgumentError, Option } from "commander";
import type { ReceiptOptions } from "../../client/proofs/receipt-types.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { base64Option, keyArgument, type RangeBounds, rangeOf } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import type { Taken } from "../receipt/taking.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { timeText } from "../terminal/text.ts";

interface ReceiptCommandOptions extends RangeBounds {
  readonly all?: true;
  readonly revision?: bigint;
  readonly changesAfter?: bigint;
  readonly file?: string;
}

export function receiptCommand(io: Io): Command {
  return new Command("receipt")
    .description("get a quorum-signed proof of keys or changes that anyone can verify")
    .bytesArgument("[key]", "a single key; if it does not exist, the receipt proves its absence")
    .bytesOption("--prefix <prefix>", "all keys with this prefix")
    .bytesOption("--from <key>", "start of the key range (inclusive)")
    .bytesOption("--to <key>", "end of the key range (exclusive)")
    .addOption(new Option("--all", "every key, with its value").conflicts(["prefix", "from", "to"]))
    .option("--revision <revision>", "prove the keys as they were at this revision", parseRevision)
    .option("--changes-after <revision>", "prove the changes after this revision instead of the keys", parseAfter)
    .option("--file <file>", "write the receipt to this file instead of stdout")
    .addOption(base64Option())
    .helpText({
      notes:
        "kv verify checks a receipt offline. A receipt reveals its values to anyone who gets it, and covers at most 1,000 keys or\n" +
        "changes. For the changes of a transaction at revision 12, pass --changes-after 11 --revision 12. An old revision can be signed\n" +
        "only while it is in the history, so request the receipt with the write: put, delete and txn accept --receipt FILE. If a\n" +
        "replica signs a false receipt, the evidence is written to FILE.evidence, or to receipt.evidence.\n" +
        "An earlier receipt in FILE is kept as FILE.1, FILE.2 and so on.",
      json: '{"receipt":"quorate/receipt/1\\n…","file":null,"revision":"12","timeMs":1798263974724,"view":0,"signers":[0,1,2],"evidence":null}',
      examples: [
        "kv receipt greeting > greeting.receipt",
        "kv receipt --prefix user/ --file users.receipt",
        "kv receipt greeting --revision 12 -o json",
        "kv receipt greeting --changes-after 12",
      ],
    })
    .action(async (key: string | undefined, options: ReceiptCommandOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json", "raw"]);
      const { revision, changesAfter } = options;
      if (revision !== undefined && changesAfter !== undefined && changesAfter > revision) {
        throw usageError("--changes-after must not be greater than --revision");
      }
      const asked = { revision, changesAfter, ...keysOf(key, options) };
      const { receiptFileAt, take } = await import("../receipt/taking.ts");
      const file = options.file === undefined ? null : receiptFileAt(options.file);
      const taken = await withKv(globals, io, (kv) => take(kv, io, asked, file));
      await writeOut(io, takenText(format, taken, options.file ?? null));
    });
}

function parseAfter(text: string): bigint {
  if (/^\d{1,16}$/.test(text)) return /^0+$/.test(text) ? 0n : parseRevision(text);
  throw new InvalidArgumentError("A revision must be a non-negative integer.");
}

/** Selecting all keys must be explicit, or an unset variable would leak the whole store. */
function keysOf(key: string | undefined, options: ReceiptCommandOptions): ReceiptOptions {
  const { all, prefix, from, to } = options;
  const hasBounds = (all ?? prefix ?? from ?? to) !== undefined;
  if (key !== undefined && hasBounds)
    throw usageError("KEY cannot be used together with --prefix, --from, --to or --all");
  if (key !== undefined) return { key: keyArgument(key, options) };
  if (prefix === "" || (from === "" && to === undefined)) {
    const empty = `${prefix === "" ? "--prefix" : "--from"} is empty; is a variable not set?`;
    throw usageError(`${empty} For a receipt that reveals every key and value, write --all`);
  }
  const isOneRevision = options.revision !== undefined && options.changesAfter === options.revision - 1n;
  if (hasBounds || isOneRevision) return rangeOf(options);
  throw usageError("specify a KEY, a --prefix, --from and --to, or --all; see kv receipt --help");
}

function takenText(format: "simple" | "json" | "raw", { receipt, evidence }: Taken, file: string | null): string {
  const { text, timeMs, view, signers } = receipt;
  const revision = String(receipt.revision);
  if (format === "json")
    return `${JSON.stringify({ receipt: text, file, revision, timeMs, view, signers, evidence })}\n`;
  if (file === null) return text;
  if (format === "raw") return revision;
  const count = text.match(/^(put|delete) /gm)?.length ?? 0;
  const held = `${count} ${/^changes /m.test(text) ? "change" : "key"}${count === 1 ? "" : "s"}`;
  return `saved ${file}: revision ${revision} at ${timeText(timeMs)}, signed by replicas ${signers.join(", ")}; it holds ${held}\n`;
}
