/**
 * `kv restore`: returns the keys with a prefix to an earlier state, or to that of a configuration file, after a
 * preview.
 */

import { Option } from "commander";
import type { JointChange } from "../../admin/route/joint-steps.ts";
import type { Source } from "../../apps/restore/index.ts";
import { textOf } from "../../protocol/base/bytes.ts";
import { withKv } from "../cluster/session.ts";
import { CONFIG_FORMATS, formatOfFile, PLAIN_KEYS_OPTION } from "../import/config-formats.ts";
import { withLoadingCommands } from "../import/other-cluster.ts";
import { Command } from "../input/command.ts";
import { parseTtl } from "../input/durations.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { argumentIn, base64Option } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { proposes, withJointOptions } from "../proposal/joint.ts";
import type { RestoreOptions } from "../restore/restoring.ts";
import { EXIT, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { formerViewOption } from "./import.ts";

const HELP = {
  notes:
    "The command prints each change (create, change or delete) and asks for confirmation. On a terminal, or with --values, the\n" +
    "preview also shows the old and new values on stderr. The changes are new writes of this client. If its rights, a rule or its\n" +
    "quota forbid one, the command names the key, changes nothing and exits with code 4.\n" +
    "All changes are made in one transaction. If a permanent key under the prefix changes after the preview, nothing is changed\n" +
    "(exit code 4). A backup or revision that exceeds one transaction takes several, with deletions last unless the quota needs\n" +
    "their space; if one of its keys changes meanwhile, the command stops with exit code 4 and can be run again.\n" +
    "A key .kv-types in each folder of a configuration keeps the types of its settings.\n" +
    "--propose makes the changes as one joint write. It proposes nothing without changes, or if your proposal for them is pending.\n" +
    "It withdraws your other proposals under the prefix, also if there are no changes.\n" +
    "It refuses an export or dump that lacks lines, covers less than the prefix or mixes states (exit code 2). Deletions need\n" +
    "--delete-missing if a file lacks the marks of kv export, if a configuration shares no setting with the prefix or comes from\n" +
    "a pipe that ends inside a line, and if the prefix had no keys at the revision. It refuses a configuration without settings\n" +
    "and, without --keep-new, for a prefix that ends in a letter or digit (exit code 2).\n" +
    "A key that had a lease, and is gone or changed, needs --leased-ttl or --leased-keys (exit code 2). Keys of locks, and keys with\n" +
    "a lease that the source lacks, are left alone. A setting that a configuration names ends permanent. The keys must fit in memory.",
  json:
    'one line per change, {"type":"create","key"}, and then {"type":"summary","create":1,"change":0,"delete":2,"unchanged":7,"leased":0,"restored":true}; ' +
    '"forbidden":1 if changes were skipped; "incomplete":true if --allow-incomplete was needed',
  examples: [
    "kv restore --prefix shop/ --revision 12 --dry-run",
    "kv restore backup.qsnap --prefix shop/",
    "kv restore settings.yaml --prefix config/ --yes",
    "kv restore settings.yaml --prefix config/ --propose",
  ],
};

export function restoreCommand(io: Io, end: (code: number) => void): Command {
  const restoring = new Command("restore")
    .description("deploy a configuration file to a prefix, or return the prefix to a backup or an earlier revision")
    .argument(
      "[file]",
      "a configuration, an export, a snapshot of this cluster, or another file that kv import reads; - for stdin",
    )
    .bytesOption("--prefix <prefix>", "the keys to restore (required)")
    .option("--revision <revision>", "restore from this revision instead of a file", parseRevision)
    .addOption(
      new Option(
        "--format <format>",
        "make the prefix equal to a configuration file, read as by kv import; .json, .yaml, .yml and .env imply it",
      )
        .choices(CONFIG_FORMATS)
        .conflicts("revision"),
    )
    .option(...PLAIN_KEYS_OPTION)
    .option("--keep-new", "do not delete keys that did not exist then")
    .addOption(
      new Option(
        "--delete-missing",
        "delete the keys that the file lacks, although it does not show that it is complete",
      ).conflicts(["keepNew", "allowIncomplete"]),
    )
    .option("--allow-incomplete", "accept a file that shows that it is incomplete; implies --keep-new")
    .addOption(formerViewOption())
    .addOption(
      new Option(
        "--leased-ttl <duration>",
        "restore keys that had a lease or TTL with this new TTL, such as 90, 10m or 12h",
      )
        .argParser(parseTtl)
        .conflicts("leasedKeys"),
    )
    .addOption(
      new Option("--leased-keys <how>", "skip such keys, or make them permanent").choices(["skip", "permanent"]),
    )
    .option("--skip-forbidden", "leave the keys alone that rights or rules do not let this client change")
    .option("--allow-steps", "deploy a configuration that exceeds one transaction in several, which are not atomic")
    .option("--dry-run", "only print the changes")
    .option("--exit-code", "with --dry-run, exit with 1 if there are changes; needs only the right to read")
    .option("--keys-only", "show no values in the preview")
    .option("--yes", "do not ask for confirmation")
    .addOption(base64Option());
  return withJointOptions(restoring, { compares: false })
    .helpText(HELP)
    .action((file: string | undefined, given: RestoreOptions, command: Command) =>
      restorePrefix(io, end, file, given, command),
    );
}

async function restorePrefix(
  io: Io,
  end: (code: number) => void,
  file: string | undefined,
  given: RestoreOptions,
  command: Command,
): Promise<void> {
  const options = { format: formatOfFile(file), ...given };
  refuseMixed(options);
  const { keepsNew, restore } = await import("../restore/restoring.ts");
  const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
  const prefix = argumentIn(options.prefix ?? "", options, "--prefix");
  if (prefix.length === 0)
    throw usageError(
      "--prefix is missing or empty; a whole cluster is restored with kv init --from-snapshot FILE, or for parties kv party found --from-snapshot FILE",
    );
  const { revision } = options;
  if ((file === undefined) === (revision === undefined)) throw usageError("specify either a file or --revision");
  if (options.format && !keepsNew(options) && /[\p{L}\p{N}]$/u.test(textOf(prefix) ?? ""))
    throw usageError(
      `--prefix does not end in a separator, so the restore would also delete keys such as ${printable(prefix)}2/a; write ${printable(prefix)}/, or add --keep-new`,
    );
  // It can read snapshots, which a deploy need not load.
  const backups = () => import("../restore/earlier.ts");
  const explain = (error: unknown): never => {
    throw withLoadingCommands(error, { io, command, file });
  };
  const read = async (file: string): Promise<Source> => {
    if (!options.format)
      return await (await backups()).earlierFile(io, globals, { ...options, file, prefix }).catch(explain);
    const { configSource } = await import("../restore/configuration.ts");
    return await configSource(io, file, { format: options.format, prefix, plainKeys: options.plainKeys });
  };
  const saved = file === undefined ? null : await read(file);
  await withKv(globals, io, async (kv) => {
    const source = saved ?? (await (await backups()).earlierRevision(kv, prefix, revision as bigint, options));
    // A wrong file or a mistyped prefix would otherwise delete every key.
    if (source.values.size === 0 && (saved || !options.deleteMissing)) {
      const count = keepsNew(options) ? 0 : await kv.count({ prefix });
      const loss = count > 0 ? `, so a restore would delete every such key (now ${count})` : "";
      const lack = source.lack === null ? "" : `${source.lack}. `;
      const what = options.format
        ? `the input has no settings for the keys that begin with ${printable(prefix)}`
        : `${file ?? `revision ${revision}`} has no key that begins with ${printable(prefix)}`;
      const todo = !saved && count > 0 ? "; if you mean that, add --delete-missing" : "";
      throw usageError(`${lack}${what}${loss}; nothing was changed${todo}`);
    }
    const propose = async (change: JointChange | null): Promise<void> => {
      const { proposeDeploy } = await import("../restore/rivals.ts");
      await proposeDeploy(invocationOf(io, command), prefix, change);
    };
    const changes = await restore(kv, { io, format, prefix, source, options, propose });
    if (options.exitCode && changes > 0) end(EXIT.NOT_FOUND);
  });
}

/** @throws CommandExit (usage) */
function refuseMixed(options: RestoreOptions): void {
  if (options.exitCode && !options.dryRun) throw usageError("--exit-code needs --dry-run");
  if (proposes(options) && (options.skipForbidden ?? options.allowSteps))
    throw usageError("--skip-forbidden and --allow-steps cannot be used with --propose");
  if (options.format && (options.leasedTtl ?? options.leasedKeys))
    throw usageError("--leased-ttl and --leased-keys cannot be used with a configuration");
  if (proposes(options) && options.leasedTtl) throw usageError("--leased-ttl cannot be used with --propose");
  if (options.propose && options.keysOnly && !options.dryRun)
    throw usageError("--keys-only cannot be used with --propose, because a proposal shows all that is signed");
}
