/**
 * `kv restore`: returns the keys with a prefix to an earlier state, or to that of a configuration file, after a
 * preview.
 */
import { Command, Option } from "commander";
import { bytesField, latin1, textOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isPolicyKey } from "../../protocol/governance/rules.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { INERT_POLICY } from "../import/arrival.ts";
import { CONFIG_FORMATS, type ConfigFormat } from "../import/config-formats.ts";
import { withLoadingCommands } from "../import/other-cluster.ts";
import { globalsAndFormat, helpTail } from "../input/globals.ts";
import { bytesOption } from "../input/key-arguments.ts";
import { type ArgumentForm, argumentIn, base64Option } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import type { Change, Plan } from "../restore/changes.ts";
import type { Consent, Earlier } from "../restore/earlier.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { formerViewOption } from "./import.ts";
import { writeLines } from "./range.ts";

interface RestoreOptions extends ArgumentForm, Consent {
  readonly formerView?: true;
  readonly prefix?: string;
  readonly revision?: bigint;
  readonly format?: ConfigFormat;
  readonly keepNew?: true;
  readonly skipForbidden?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

type JudgedPlan = Plan & { readonly forbidden: number };
type Counts = Record<Change["type"] | "unchanged" | "leased", number> & { readonly forbidden?: number };

export function restoreCommand(io: Io): Command {
  return new Command("restore")
    .description("return the keys with a prefix to their state in a backup or at an earlier revision")
    .argument("[file]", "an export, a snapshot of this cluster, or another file that kv import reads; - for stdin")
    .addOption(bytesOption("--prefix <prefix>", "the keys to restore (required)"))
    .option("--revision <revision>", "restore from this revision instead of a file", parseRevision)
    .addOption(
      new Option("--format <format>", "make the prefix equal to a configuration file, read as by kv import")
        .choices(CONFIG_FORMATS)
        .conflicts("revision"),
    )
    .option("--keep-new", "do not delete keys that did not exist then")
    .addOption(
      new Option(
        "--delete-missing",
        "delete the keys that the file lacks, although it does not show that it is complete",
      ).conflicts(["keepNew", "allowIncomplete"]),
    )
    .option("--allow-incomplete", "accept a file that shows that it is incomplete; implies --keep-new")
    .addOption(formerViewOption())
    .option("--skip-forbidden", "leave the keys alone that rights or rules do not let this client change")
    .option("--dry-run", "only print the changes")
    .option("--yes", "do not ask for confirmation")
    .addOption(base64Option())
    .addHelpText(
      ...helpTail({
        notes:
          "The command prints each change (create, change or delete) and asks for confirmation. The changes are new writes of this\n" +
          "client. If its rights, a rule or its quota forbid one, the command names the key, changes nothing and exits with code 4.\n" +
          "Up to 128 changes and 512 KiB are made at one revision; more take several transactions, with deletions last unless the quota\n" +
          "needs their space. If a key changes after the preview, the command stops with exit code 4 and can be run again.\n" +
          "It refuses an export or dump that lacks lines, covers less than the prefix or mixes states (exit code 2). To delete by a file\n" +
          "without the marks of kv export, or by a configuration whose last line is unfinished, it needs --delete-missing.\n" +
          "So does a revision at which the prefix had no keys. With --format, it refuses a file without settings, one that would replace\n" +
          "all keys with others, and, without --keep-new, a prefix that ends in a letter or digit (exit code 2).\n" +
          "Keys that had a lease, and new keys that have one, are left alone. With --format, so are keys of locks and all keys that have a\n" +
          "lease; a different value for one of the latter is refused (exit code 2). The earlier values must fit in memory.",
        json:
          'one line per change, {"type":"create","key"}, and then {"type":"summary","create":1,"change":0,"delete":2,"unchanged":7,"leased":0,"restored":true}; ' +
          '"forbidden":1 if changes were skipped; "incomplete":true if --allow-incomplete was needed',
        examples: [
          "kv restore --prefix shop/ --revision 12 --dry-run",
          "kv restore backup.qsnap --prefix shop/",
          "kv restore settings.yaml --format yaml --prefix config/ --yes",
        ],
      }),
    )
    .action(async (file: string | undefined, options: RestoreOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const prefix = argumentIn(options.prefix ?? "", options, "--prefix");
      if (prefix.length === 0)
        throw usageError(
          "--prefix is missing or empty; a whole cluster is restored with kv init --from-snapshot FILE, or for parties kv party found --from-snapshot FILE",
        );
      const { revision, formerView } = options;
      if ((file === undefined) === (revision === undefined)) throw usageError("specify either a file or --revision");
      if (options.format && !keepsNew(options) && /[\p{L}\p{N}]$/u.test(textOf(prefix) ?? ""))
        throw usageError(
          `--prefix does not end in a separator, so the restore would also delete keys such as ${printable(prefix)}2/a; write ${printable(prefix)}/, or add --keep-new`,
        );
      const { earlierFile, earlierRevision } = await import("../restore/earlier.ts");
      const explain = (error: unknown): never => {
        throw withLoadingCommands(error, { io, command, file });
      };
      const read = async (file: string): Promise<Earlier> => {
        if (!options.format) return await earlierFile(io, globals, { file, prefix, formerView }).catch(explain);
        const { earlierConfig } = await import("../restore/configuration.ts");
        return await earlierConfig(io, file, { format: options.format, prefix });
      };
      const saved = file === undefined ? null : await read(file);
      await withKv(globals, io, async (kv) => {
        const earlier = saved ?? (await earlierRevision(kv, prefix, revision as bigint));
        // A wrong file or a mistyped prefix would otherwise delete every key.
        if (earlier.values.size === 0 && (saved || !options.deleteMissing)) {
          const count = keepsNew(options) ? 0 : await kv.count({ prefix });
          const loss = count > 0 ? `, so a restore would delete every such key (now ${count})` : "";
          const lack = earlier.lack === null ? "" : `${earlier.lack}. `;
          const what = options.format
            ? `the input has no settings for the keys that begin with ${printable(prefix)}`
            : `${file ?? `revision ${revision}`} has no key that begins with ${printable(prefix)}`;
          const todo = !saved && count > 0 ? "; if you mean that, add --delete-missing" : "";
          throw usageError(`${lack}${what}${loss}; nothing was changed${todo}`);
        }
        await restore(kv, { io, format, prefix, earlier, options });
      });
    });
}

function keepsNew({ keepNew, allowIncomplete }: RestoreOptions): boolean {
  return keepNew ?? allowIncomplete ?? false;
}

async function restore(
  kv: BytesKv,
  given: { io: Io; format: Format; prefix: Uint8Array; earlier: Earlier; options: RestoreOptions },
): Promise<void> {
  const { io, format, prefix, earlier, options } = given;
  const { makeChanges, planOf } = await import("../restore/changes.ts");
  const { judgeSource } = await import("../restore/earlier.ts");
  const { orderedSteps } = await import("../restore/order.ts");
  const { standingOf } = await import("../restore/standing.ts");
  const note = (text: string): void => writeErr(io, `kv: ${text}\n`);

  const wanted = await planOf(kv, prefix, earlier.values, {
    keepsNew: keepsNew(options),
    isConfiguration: earlier.isConfiguration,
  });
  const { doubtful, space, party, isOwned, ...standing } = await standingOf(kv, wanted.changes);
  const forbidden = new Map([...standing.forbidden, ...(options.skipForbidden ? doubtful : [])]);
  const changes = options.skipForbidden ? wanted.changes.filter((change) => !forbidden.has(change)) : wanted.changes;
  const plan = { ...wanted, changes, forbidden: forbidden.size };
  judgeSource(earlier, plan, options);
  const warnings = earlier.lack === null ? [] : [earlier.lack];
  if (changes.some(({ key, value }) => value && isPolicyKey(latin1(key)))) warnings.push(`restored ${INERT_POLICY}`);
  await writeLines(io, changes, ({ type, key }) =>
    format === "json" ? JSON.stringify({ type, ...bytesField("key", key) }) : `${type}\t${printable(key)}`,
  );
  for (const [{ type, key }, why] of forbidden) note(`cannot ${type} ${printable(key)}: ${why}`);
  if (forbidden.size > 0 && !options.skipForbidden) {
    const what = `rights or rules forbid ${forbidden.size} of the ${changes.length} changes, so nothing was changed`;
    throw new QuorateError(
      "NOT_PERMITTED",
      forbidden.size < changes.length ? `${what}; add --skip-forbidden to make the others` : what,
    );
  }
  for (const [{ type, key }, why] of options.skipForbidden ? [] : doubtful)
    warnings.push(
      `the restore may be refused, because it must ${type} ${printable(key)}: ${why}; --skip-forbidden leaves it alone`,
    );
  const steps = orderedSteps(changes, space, doubtful);
  if (steps.length > 1) {
    note(`the changes take ${steps.length} transactions, so readers can see the states between them`);
    if (options.revision !== undefined)
      note(`a second run needs revision ${options.revision} to be still in the history; kv export --revision saves it`);
  }
  const taken = changes.filter(({ type, key }) => type === "create" && isOwned(key)).length;
  if (taken > 0) warnings.push(`${party} will own ${taken} of the created keys, whoever owned them before`);
  for (const warning of warnings) note(`warning: ${warning}`);

  const restored = !options.dryRun;
  if (restored && !options.yes && changes.length > 0) await ask(io, [countsText(plan)]);
  if (restored) await makeChanges(kv, steps, (why) => note(`waiting: ${why}`));
  const incomplete = earlier.lack === null ? {} : { incomplete: true };
  const summary = JSON.stringify({ type: "summary", ...countsOf(plan), restored, ...incomplete });
  await writeOut(io, `${format === "json" ? summary : `${restored ? "restored" : "dry run"}: ${countsText(plan)}`}\n`);
}

function countsOf({ changes, unchanged, leased, forbidden }: JudgedPlan): Counts {
  const counts = { create: 0, change: 0, delete: 0, unchanged, leased, ...(forbidden > 0 ? { forbidden } : {}) };
  for (const { type } of changes) counts[type]++;
  return counts;
}

function countsText(plan: JudgedPlan): string {
  const { create, change, delete: remove, unchanged, leased, forbidden } = countsOf(plan);
  const skipped = `${leased > 0 ? `, skip ${leased} with a lease` : ""}${forbidden ? `, skip ${forbidden} forbidden` : ""}`;
  return `create ${create}, change ${change}, delete ${remove}, unchanged ${unchanged}${skipped}`;
}
