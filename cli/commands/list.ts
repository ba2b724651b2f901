/** `kv list`: prints one level below a prefix, as folders and keys. */

import type { Child, Entry, KeyEntry } from "../../client/base/kv-types.ts";
import { WITH_LEASES } from "../../client/base/with-leases.ts";
import { bytesField } from "../../protocol/base/bytes.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { argumentIn, base64Option } from "../input/keys.ts";
import { limitOption } from "../input/numbers.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { entryJson, shownEntry } from "../terminal/result-text.ts";
import { printable } from "../terminal/text.ts";
import { consistencyOption, ownerOption, type ReadFlags, revisionOption } from "./get.ts";
import { simpleLine } from "./range.ts";

interface ListOptions extends ReadFlags {
  readonly prefix?: string;
  readonly delimiter?: string;
}

export function listCommand(io: Io): Command {
  return new Command("list")
    .description("list one level below a prefix, as folders and keys")
    .bytesArgument("[prefix]", "prefix, usually ending with the delimiter (default: the top level)")
    .bytesOption("--prefix <prefix>", "the same as the argument")
    .bytesOption("--delimiter <text>", "separates the levels of a key (default: /)")
    .addOption(limitOption("lines"))
    .option("--keys-only", "omit the values")
    .addOption(ownerOption())
    .addOption(base64Option())
    .addOption(consistencyOption())
    .addOption(revisionOption())
    .helpText({
      notes:
        "Keys that are equal up to the next delimiter are printed once, as a folder that ends with the delimiter. The time does not\n" +
        "depend on the number of keys in the folders. Other keys are printed as by kv range.",
      json: 'one line per child: {"type":"folder","key"}, or an entry as from kv range',
      examples: ["kv list", "kv list user/", "kv list session: --delimiter : --keys-only"],
    })
    .action(async (given: string | undefined, options: ListOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      if (given !== undefined && options.prefix !== undefined) throw usageError("specify PREFIX or --prefix, not both");
      if (options.delimiter === "") throw usageError("--delimiter is empty; kv range lists all levels");
      const { limit, keysOnly, owner, consistency, revision } = options;
      const prefix = argumentIn(given ?? options.prefix ?? "", options, "the prefix");
      const delimiter = options.delimiter && argumentIn(options.delimiter, options, "--delimiter");
      const line = (child: Child<KeyEntry | Entry<Uint8Array>>): string => {
        const { type, keyBytes: key } = child;
        if (type === "folder")
          return format === "json" ? JSON.stringify({ type, ...bytesField("key", key) }) : printable(key);
        const entry = shownEntry(child);
        return format === "json" ? entryJson(entry) : simpleLine(entry, options);
      };
      const how = { prefix, delimiter, limit, keysOnly, owner, revision, [WITH_LEASES]: format === "json" };
      await withKv(globals, io, (kv) => writeLines(io, kv.list(how), line), { consistency });
    });
}
