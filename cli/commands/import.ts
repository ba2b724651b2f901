/** `kv import` and `kv export`: copy all records into and out of the cluster. */

import { Option } from "commander";
import { entriesWithLeases, newestRevision } from "../../admin/reads/entries-with-leases.ts";
import { below, loadEtcd } from "../../apps/etcd/index.ts";
import type { Consistency } from "../../client/base/kv-types.ts";
import { EMPTY, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { Arrival, type ArrivalOptions, LEASED_KEYS } from "../import/arrival.ts";
import type { ConfigExport } from "../import/config-export.ts";
import { CONFIG_FORMATS, type ConfigFormat, formatOfFile, PLAIN_KEYS_OPTION } from "../import/config-formats.ts";
import type { EtcdOptions } from "../import/etcd-options.ts";
import { markedLines } from "../import/extent.ts";
import type { EtcdCopy } from "../import/from-etcd.ts";
import { withLoadingCommands } from "../import/other-cluster.ts";
import { type ImportCount, type ImportTarget, importRecords } from "../import/records.ts";
import { Command } from "../input/command.ts";
import { parseTtl } from "../input/durations.ts";
import { type ExpiryFlags, expiryOf, keepTtlOption, ttlOption } from "../input/expiry.ts";
import { type Globals, globalsAndFormat } from "../input/globals.ts";
import { recordLine } from "../input/jsonl.ts";
import { base64Option, type RangeBounds, rangeOf } from "../input/keys.ts";
import { isStdin } from "../input/piped-files.ts";
import { usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeOut } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { progressOn } from "../terminal/progress.ts";
import { counted } from "../terminal/text.ts";
import { consistencyOption, revisionOption } from "./get.ts";

const IMPORT_TIMEOUT_MS = 15_000;

interface ImportOptions extends EtcdOptions, Partial<ArrivalOptions>, ExpiryFlags {
  readonly fromEtcd?: readonly string[];
  readonly prefix?: string;
  readonly plainKeys?: true;
  readonly format?: ConfigFormat | undefined;
  readonly formerView?: true;
}

interface ExportOptions extends RangeBounds, Omit<ConfigExport, "format" | "prefix" | "cluster" | "above"> {
  readonly consistency: Consistency;
  readonly revision?: bigint;
  readonly marks: boolean;
  readonly format?: ConfigFormat;
}

type Imported = ImportCount & Partial<EtcdCopy> & { readonly leftOut?: number; readonly incomplete?: true };
type Copy = (kv: BytesKv, arrival: Arrival) => Promise<Imported>;

export function formerViewOption(): Option {
  return new Option("--former-view", "accept a snapshot whose proof relies on keys that were replaced since");
}

function leasedKeysOption(): Option {
  const text =
    "how to import keys that have a lease: copy the lease (default with --from-etcd), skip them, or make them permanent";
  const option = new Option("--leased-keys <how>", text).choices(LEASED_KEYS);
  const parseChoice = option.parseArg;
  return option.argParser((how) => {
    if (how === "ttl") throw usageError("instead of --leased-keys ttl, use --leased-ttl TIME; --ttl is for all keys");
    return parseChoice?.(how, undefined);
  });
}

const IMPORT_HELP = {
  notes:
    'Input has one record per line: {"key":"…","value":"…"}, with keyBase64 and valueBase64 for bytes that are not UTF-8.\n' +
    "The JSON output of kv get, kv range, kv list and kv snapshot dump is accepted too. It is safe to repeat an import.\n" +
    "An invalid line, an export that lacks lines, or a key with a lease and no option for it gives exit code 2. A file is checked\n" +
    "before anything is written; from stdin or a pipe, the earlier records remain written. The keys of locks in a file are skipped.\n" +
    "--timeout limits each put (default: 15s).\n" +
    "With --format, each setting becomes a key, and nested names are joined with /. Values stay as written; a list, a null or an\n" +
    "empty object is stored as JSON text. A key .kv-types in each folder keeps the types. The settings are written in one\n" +
    "transaction if they fit, and end permanent unless you give --ttl or --keep-ttl. Keys of locks are left alone. An import never\n" +
    "deletes, so it refuses to put a section in the place of a value, or the reverse (exit code 2).\n" +
    "To migrate from etcd, stop its writers and run: kv import --from-etcd 127.0.0.1:2379\n" +
    "Before writing etcd data, the import raises the cluster's revision above etcd's and deletes the cluster's history. A watch\n" +
    "that resumes from an etcd revision therefore fails with COMPACTED. This needs all rights. Unless the cluster is new\n" +
    "or has been raised already, it also needs --delete-history; the input is then read to its end first, and a pipe must fit in memory.",
  json:
    '{"imported":60000,"repeated":0,"seconds":12.3,"recordsPerSecond":4878,"leftOut":0}; --from-etcd adds ' +
    '"etcdRevision":"70211","leases":2,"equal":60000; "incomplete":true if --allow-incomplete was needed',
  common: ["--from-etcd", "--format"],
  examples: [
    "kv import users.jsonl",
    "kv import settings.yaml --prefix config/",
    "kv export --cluster old/cluster.json | kv import - --cluster new/cluster.json",
  ],
};

export function importCommand(io: Io): Command {
  return new Command("import")
    .description("import keys from a file or from a running etcd cluster")
    .argument(
      "[file]",
      "JSON lines, a snapshot of this cluster, or the output of etcdctl get -w json or consul kv export; - for stdin",
    )
    .option(
      "--from-etcd <endpoint>",
      "copy the keys of this etcd cluster at one revision and verify the copy; separate endpoints with commas",
      (list, earlier: readonly string[] = []) => [...earlier, ...(list.match(/[^,\s]+/g) ?? [list])],
    )
    .addOption(
      new Option(
        "--format <format>",
        "read a configuration file: a plain object or a .env file; .json, .yaml, .yml and .env imply it",
      )
        .choices(CONFIG_FORMATS)
        .conflicts("fromEtcd"),
    )
    .bytesOption(
      "--prefix <prefix>",
      "with --format, put this before each name; with --from-etcd, copy only the keys with this prefix",
    )
    .option(...PLAIN_KEYS_OPTION)
    .option("--etcd-cacert <file>", "CA certificate for verifying etcd (PEM; default: ETCDCTL_CACERT)")
    .option("--etcd-cert <file>", "client certificate for etcd (PEM; default: ETCDCTL_CERT)")
    .option("--etcd-key <file>", "private key for the client certificate (PEM; default: ETCDCTL_KEY)")
    .option("--etcd-user <name>", "etcd user name; the password is read from ETCDCTL_PASSWORD (default: ETCDCTL_USER)")
    .addOption(leasedKeysOption())
    .option(
      "--leased-ttl <duration>",
      "import keys that have a lease or TTL with this new TTL, such as 90, 10m or 12h; other keys stay permanent",
      parseTtl,
    )
    .addOption(ttlOption("each key of the file").conflicts("fromEtcd"))
    .addOption(keepTtlOption().conflicts("fromEtcd"))
    .option("--keep-revision", "do not raise the cluster's revision above etcd's revision")
    .addOption(
      new Option(
        "--delete-history",
        "let an import of etcd data delete the history of a cluster that was written to",
      ).conflicts("keepRevision"),
    )
    .option("--allow-incomplete", "accept a source of which some data is missing or cannot be copied")
    .option("--allow-empty-values", "accept etcdctl output whose values are all empty, as with --keys-only")
    .addOption(formerViewOption())
    .option("--yes", "has no effect, because the import asks no question")
    .helpText(IMPORT_HELP)
    .action((file: string | undefined, given: ImportOptions, command: Command) => importKeys(io, file, given, command));
}

async function importKeys(io: Io, file: string | undefined, given: ImportOptions, command: Command): Promise<void> {
  const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
  const options = { format: formatOfFile(file), ...given };
  const { fromEtcd } = options;
  if (file !== undefined && fromEtcd !== undefined) throw usageError("specify a file or --from-etcd, not both");
  if (options.prefix === "") throw usageError("--prefix is empty; is a variable not set? For no prefix, omit it");
  const leasedKeys = leasedKeysOf(options);
  const copy =
    fromEtcd === undefined
      ? await fileCopy(file, options, { globals, io })
      : await etcdCopy(fromEtcd, options, { globals, io });
  const started = performance.now();
  const run = async (kv: BytesKv): Promise<Imported> => {
    const arrival = new Arrival(kv, io, { ...options, leasedKeys });
    const imported = await copy(kv, arrival).finally(() => arrival.tellLeftOut());
    const leftOut = arrival.leftOut.count + (imported.leftOut ?? 0);
    return { ...imported, leftOut, ...(arrival.incomplete ? { incomplete: true } : {}) };
  };
  const imported = await withKv(globals, io, run, { timeoutMs: IMPORT_TIMEOUT_MS }).catch((error: unknown) => {
    throw withLoadingCommands(error, { io, command, file });
  });
  await writeOut(io, importText(format, { ...imported, elapsedMs: performance.now() - started }));
}

/** @throws CommandExit (usage) */
function leasedKeysOf({ leasedKeys, leasedTtl, ttl, fromEtcd }: ImportOptions): ArrivalOptions["leasedKeys"] {
  if (leasedTtl !== undefined) {
    if (leasedKeys === undefined) return "ttl";
    throw usageError(`--leased-ttl cannot be used together with --leased-keys ${leasedKeys}`);
  }
  if (leasedKeys !== undefined) return leasedKeys;
  if (fromEtcd !== undefined) return "lease";
  // Without any option, the source refuses all leased keys but those of locks.
  return ttl === undefined ? "skip" : "ttl";
}

function leaseHandling(options: ImportOptions): { keepsLeased: boolean; ignoresLeases: boolean } {
  const how = leasedKeysOf(options);
  return { keepsLeased: how !== "skip", ignoresLeases: how === "permanent" || (how === "ttl" && !options.leasedTtl) };
}

/** @throws CommandExit (usage) */
async function fileCopy(
  file: string | undefined,
  options: ImportOptions,
  { globals, io }: { globals: Globals; io: Io },
): Promise<Copy> {
  if (file === undefined)
    throw usageError("specify a file, - for stdin, or --from-etcd ENDPOINT; see kv import --help");
  const { etcdCacert, etcdCert, etcdKey, etcdUser, leasedKeys } = options;
  if ((etcdCacert ?? etcdCert ?? etcdKey ?? etcdUser) !== undefined) {
    throw usageError("the options that begin with --etcd- need --from-etcd");
  }
  if (leasedKeys === "lease")
    throw usageError(
      "a file does not contain the TTLs of its leases; use --leased-ttl TIME, or --leased-keys skip or permanent",
    );
  if (leasedKeys === "permanent" && (options.ttl ?? options.keepTtl) !== undefined)
    throw usageError(
      "--leased-keys permanent cannot be used together with --ttl or --keep-ttl; to make only leased keys expire, use --leased-ttl TIME",
    );
  // A file is opened first, so that a wrong one is diagnosed even without a cluster. Stdin is read last, so that a
  // wrong cluster file is reported at once.
  if (options.format) return await configCopy(file, { ...options, format: options.format }, io);
  if (options.prefix !== undefined)
    throw usageError("--prefix needs --from-etcd, or --format json, yaml or env for a configuration file");
  const { openSource } = await import("../import/sources.ts");
  const source = await openSource(io, globals, file, {
    formerView: options.formerView,
    check: { ...options, ...leaseHandling(options) },
    refusesLeased: leasedKeys === undefined && leasedKeysOf(options) === "skip",
  });
  return async (kv, arrival) => {
    const { expectRevision: onEtcdRevision, deletesHistory, note, omit } = arrival;
    const target: ImportTarget = {
      put: (key, value, { lease: _, ...own } = {}) =>
        kv
          .put(key, value, { ...own, ...expiryOf(options), ttl: own.ttl ?? options.ttl })
          .catch(async (error: unknown) => {
            // An append rule forbids the rewrite, so an interrupted import could otherwise never be completed.
            const stored =
              hasCode(error, "NOT_PERMITTED") &&
              (own.ttl ?? options.ttl) === undefined &&
              (await kv.get(key, { timeLeft: true }).catch(() => null));
            if (!stored || stored.timeLeftMs !== null || !sameBytes(stored.value, value)) throw error;
          }),
      outcome: (...request) => kv.outcome(...request),
    };
    const events = { deletesHistory, onEtcdRevision, note, omit, allowEmptyValues: options.allowEmptyValues };
    return await source({ ...events, ...leaseHandling(options) }, (groups) =>
      importRecords(target, arrival.withoutLeases(groups), progressOn(io, { label: "imported", unit: "records" })),
    );
  };
}

/** @throws CommandExit (usage) */
async function configCopy(
  file: string,
  options: ImportOptions & { readonly format: ConfigFormat },
  io: Io,
): Promise<Copy> {
  const { configSource } = await import("../restore/configuration.ts");
  const { mergeConfig } = await import("../restore/merging.ts");
  const prefix = utf8(options.prefix ?? "");
  const read = (): ReturnType<typeof configSource> => configSource(io, file, { ...options, prefix });
  const early = isStdin(file) ? null : await read();
  return async (kv, arrival) => {
    const source = early ?? (await read());
    if (source.values.size > 0) return await mergeConfig(kv, source, { io, prefix, expiry: expiryOf(options) });
    if (!options.allowIncomplete)
      throw usageError("the input has no settings; to accept that, add --allow-incomplete; nothing was changed");
    arrival.omit("the input has no settings");
    return { imported: 0, repeated: 0 };
  };
}

/** @throws CommandExit (usage) */
async function etcdCopy(
  addresses: readonly string[],
  options: ImportOptions,
  { globals, io }: { globals: Globals; io: Io },
): Promise<Copy> {
  const { clientOptionsOf } = await import("../import/etcd-options.ts");
  const { Endpoints } = await import("../import/endpoints.ts");
  const { copyEtcd } = await import("../import/from-etcd.ts");
  const { EtcdClient } = await loadEtcd();
  const timeoutMs = globals.timeout ?? IMPORT_TIMEOUT_MS;
  const reaches = addresses.map((address) => ({ ...clientOptionsOf(address, options, io.env), timeoutMs }));
  const bounds = below(utf8(options.prefix ?? ""));
  return async (kv, arrival) => {
    const endpoints = reaches.map((reach) => ({ url: reach.url, etcd: new EtcdClient(reach) }));
    try {
      return await copyEtcd({ kv, etcd: new Endpoints(endpoints), bounds, arrival, io });
    } finally {
      for (const { etcd } of endpoints) etcd.close();
    }
  };
}

export function importText(format: Format, result: Imported & { elapsedMs: number }): string {
  const { imported, repeated, elapsedMs, ...more } = result;
  const recordsPerSecond = elapsedMs > 0 ? Math.round((imported * 1_000) / elapsedMs) : 0;
  const seconds = Math.round(elapsedMs / 10) / 100;
  if (format === "json") return `${JSON.stringify({ imported, repeated, seconds, recordsPerSecond, ...more })}\n`;
  const compared =
    more.equal === undefined
      ? ""
      : `compared ${counted(more.equal, "key")} with revision ${more.etcdRevision} of etcd: all match\n`;
  return `imported ${counted(imported, "record")} in ${seconds} s (${recordsPerSecond} records/s)\n${compared}`;
}

const EXPORT_HELP = {
  notes:
    "All records are read at one revision, even while clients are writing. If a very old cluster has no history yet, the file may\n" +
    "contain only some of the concurrent writes, so stop the writers first.\n" +
    'Output has one record per line: {"key":"…","value":"…"}, with keyBase64 and valueBase64 for bytes that are not UTF-8.\n' +
    'A key with a lease also has a "lease" field; kv import and kv restore then need --leased-ttl TIME or --leased-keys.\n' +
    'The first record also has "version":{"exportOf":PREFIX}, and the last "version":{"exportedKeys":COUNT,"keysSum":SUM}. By these marks, kv restore\n' +
    "recognizes a file that is cut short or covers another prefix. An export without keys is one line of the type mark.\n" +
    "--format writes one object, or a .env file, with the prefix removed from the keys. If a key or value does not fit the format,\n" +
    "nothing is written. A deployed file comes back nested and with its types. Other keys are strings, and stay flat without\n" +
    "--nested. A nested export refuses a key a together with a key a/b.\n" +
    "--format env refuses lines that a shell, Docker or python-dotenv would execute or misread. Never source what others can write.\n" +
    "With --format, keys of locks are always left out, and the exit code is 1 if there are no settings.",
  examples: [
    "kv export > backup.jsonl",
    "kv export --prefix shop/ --revision 12",
    "kv export --prefix config/ --format yaml",
    "kv export --consistency local > rescued.jsonl",
  ],
};

export function exportCommand(io: Io): Command {
  return new Command("export")
    .description("export keys as JSON lines, sorted bytewise by key")
    .bytesOption("--prefix <prefix>", "only keys with this prefix; the right to read them is enough")
    .addOption(
      new Option("--format <format>", "write a configuration file instead of JSON lines").choices(CONFIG_FORMATS),
    )
    .option("--nested", "with --format json or yaml, also nest the keys that no file has deployed")
    .addOption(
      new Option(
        "--leased-keys <how>",
        "with --format, leave out keys that expire (default), or write them like the others",
      ).choices(["skip", "permanent"]),
    )
    .option(
      "--allow-names <names>",
      "with --format env, also write these names, such as PATH or db.host; separate them with commas",
      (list, earlier: readonly string[] = []) => [...earlier, ...list.split(",")],
    )
    .option(
      "--no-quotes",
      "with --format env, write values literally, for docker run --env-file and kubectl; never for a shell",
    )
    .addOption(revisionOption())
    .option("--no-marks", "write only the records, without the prefix and the number of keys")
    .addOption(base64Option())
    .addOption(consistencyOption())
    .helpText(EXPORT_HELP)
    .action(async (options: ExportOptions, command: Command) => {
      const { globals } = globalsAndFormat(command, ["simple", "json"]);
      const { consistency, revision, format, nested } = options;
      if (nested && format !== "json" && format !== "yaml") throw usageError("--nested needs --format json or yaml");
      if (options.leasedKeys && !format) throw usageError("--leased-keys needs --format; JSON lines record leases");
      if ((options.allowNames || !options.quotes) && format !== "env")
        throw usageError("--allow-names and --no-quotes need --format env");
      if (options.prefix === "") throw usageError("--prefix is empty; omit it to export all keys");
      const range = rangeOf(options);
      const prefix = "prefix" in range ? range.prefix : EMPTY;
      const write = async (kv: BytesKv): Promise<void> => {
        const reading = { consistency, revision };
        // The types above the prefix must be of the same revision.
        if (format) reading.revision ??= (await newestRevision(kv, { ...range, consistency })) || undefined;
        const records = entriesWithLeases(kv, { ...range, ...reading });
        if (format) {
          const { writeConfig } = await import("../import/config-export.ts");
          const { readAncestors, typesAbove } = await import("../../apps/restore/index.ts");
          const above = format === "env" ? null : typesAbove(await readAncestors(kv, prefix, reading), prefix);
          await writeConfig(io, records, { ...options, format, prefix, above, cluster: kv.view.cluster });
        } else if (options.marks) await writeLines(io, markedLines(records, prefix), (line) => line);
        else await writeLines(io, records, recordLine);
      };
      await withKv(globals, io, write, { consistency });
    });
}
