/** `kv range`: prints the entries with a prefix or between two keys, reading them page by page. */

import { WITH_LEASES } from "../../client/base/with-leases.ts";
import type { Mirror } from "../../client/proofs/mirror.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { namedList } from "../cluster/writer-names.ts";
import { Command } from "../input/command.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { base64Option, boundsOf, type RangeBounds } from "../input/keys.ts";
import { limitOption } from "../input/numbers.ts";
import { addMirrorOptions, type FromMirrors, MIRROR_NOTES, usesMirrors } from "../mirror/read-options.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { progressOn } from "../terminal/progress.ts";
import {
  type Columns,
  entryJson,
  entryTable,
  extraCells,
  type ShownEntry,
  STAMP_FIELDS,
  shownEntry,
} from "../terminal/result-text.ts";
import { printable } from "../terminal/text.ts";
import { consistencyOption, ownerOption, type ReadFlags, revisionOption, stampsOption } from "./get.ts";

export interface RangeOptions extends ReadFlags, RangeBounds, FromMirrors {
  readonly reverse?: true;
}

export function rangeCommand(io: Io): Command {
  return addMirrorOptions(new Command("range"), ["consistency", "revision", "reverse", "owner"])
    .description("list keys and values, sorted bytewise by key")
    .bytesOption("--prefix <prefix>", "only keys with this prefix")
    .bytesOption("--from <key>", "start of the key range (inclusive)")
    .bytesOption("--to <key>", "end of the key range (exclusive)")
    .addOption(limitOption("entries"))
    .option("--reverse", "list in descending key order")
    .option("--keys-only", "omit the values")
    .addOption(stampsOption())
    .addOption(ownerOption())
    .addOption(base64Option())
    .addOption(consistencyOption())
    .addOption(revisionOption())
    .helpText({
      notes:
        "Without --prefix, --from or --to, the command lists all keys. All entries are read at one revision. If a very old cluster has no\n" +
        "history yet, the list may contain only some of the concurrent writes. -o simple prints the key and value, separated by a\n" +
        "tab. It escapes control characters and doubles backslashes, also in a file or pipe, so scripts should read -o json.\n" +
        "--stamps adds the time and writer after the key, and --owner the owner.\n" +
        `${MIRROR_NOTES} The keys must be under the mirrored prefix, and later pages of a long list may have a newer revision.`,
      json:
        'one line per entry, {"key","value","createRevision":"12","modRevision":"15","version":3}; ' +
        `keyBase64 and valueBase64 for bytes that are not UTF-8; "lease" if the key expires; from a mirror "leaseUnknown":true; --stamps adds ${STAMP_FIELDS}; --owner adds "owner"`,
      common: ["--reverse"],
      examples: [
        "kv range --prefix user/",
        "kv range --from a --to b --limit 10 -o table",
        "kv range --prefix user/ --from user/m",
        "kv range --keys-only",
        "kv range --prefix user/ --revision 12",
        "kv range --prefix pub/ --mirror http://127.0.0.1:7300",
      ],
    })
    .action(async (options: RangeOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json", "table"]);
      const range = boundsOf(options);
      const { consistency } = options;
      const list = async (entries: AsyncIterable<ShownEntry>): Promise<void> => {
        if (format === "table") await writeTable(io, entries, options);
        else await writeLines(io, entries, format === "json" ? entryJson : (entry) => simpleLine(entry, options));
      };
      if (!usesMirrors(options))
        return await withKv(globals, io, (kv) => list(scan(kv, range, options, format === "json")), { consistency });
      const { withMirrors } = await import("../mirror/read-mirrors.ts");
      await withMirrors(globals, io, options, (mirror) => list(scanMirror(mirror, range, options)));
    });
}

async function* scan(
  kv: BytesKv,
  range: ReturnType<typeof boundsOf>,
  options: RangeOptions,
  withLeases: boolean,
): AsyncGenerator<ShownEntry> {
  const { limit, reverse, keysOnly, consistency, revision, stamps, owner } = options;
  const how = { consistency, revision, limit, reverse, keysOnly, stamps, owner, [WITH_LEASES]: withLeases };
  const entries = kv.range({ ...range, ...how });
  for await (const entry of stamps ? namedList(kv, entries) : entries) {
    yield shownEntry(entry);
  }
}

async function* scanMirror(
  mirror: Mirror<Uint8Array>,
  range: ReturnType<typeof boundsOf>,
  { limit, keysOnly, stamps }: RangeOptions,
): AsyncGenerator<ShownEntry> {
  for await (const { keyBytes, value, writer, timeMs, ...entry } of mirror.range({ ...range, limit })) {
    yield {
      ...entry,
      leaseUnknown: true,
      key: keyBytes,
      value: keysOnly ? null : value,
      ...(stamps ? { writer, timeMs } : {}),
    };
  }
}

/** Buffers all entries to compute the column widths. */
async function writeTable(io: Io, entries: AsyncIterable<ShownEntry>, columns: Columns): Promise<void> {
  const collected: ShownEntry[] = [];
  const progress = progressOn(io, { label: "read", unit: "entries" });
  try {
    for await (const entry of entries) {
      collected.push(entry);
      progress.update(() => ({ count: collected.length, share: null }));
    }
  } finally {
    progress.end();
  }
  await writeOut(io, entryTable(collected, columns));
}

export function simpleLine(entry: ShownEntry, columns: Columns): string {
  const start = [printable(entry.key), ...extraCells(entry, columns)].join("\t");
  return entry.value === null ? start : `${start}\t${printable(entry.value)}`;
}
