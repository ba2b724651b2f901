/** `kv restore`: returns the keys with a prefix to an earlier state, after a preview. */
import { Command, Option } from "commander";
import { bytesField, latin1 } from "../../protocol/base/bytes.ts";
import { RuleFinder } from "../../protocol/governance/rules.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { bytesOption } from "../input/exact-arguments.ts";
import { globalsOf, helpTail, requireFormat } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import type { Change, Plan } from "../restore/changes.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { writeLines } from "./range.ts";

interface RestoreOptions extends ArgumentForm {
  readonly prefix?: string;
  readonly revision?: bigint;
  readonly keepNew?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

export function restoreCommand(io: Io): Command {
  return new Command("restore")
    .description("return the keys with a prefix to their state in a backup or at an earlier revision")
    .argument("[file]", "a snapshot of this cluster, or a file that kv import reads; - for stdin")
    .addOption(bytesOption("--prefix <prefix>", "the keys to restore (required)"))
    .addOption(
      new Option("--revision <revision>", "restore from this revision instead of a file").argParser(parseRevision),
    )
    .option("--keep-new", "do not delete keys that did not exist then")
    .option("--dry-run", "only print the changes")
    .option("--yes", "do not ask for confirmation")
    .addOption(base64Option())
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The command prints each change (create, change or delete) and asks for confirmation. The changes are new writes of this\n" +
          "client, so rights, rules and quotas apply. Up to 128 changes and 512 KiB are made at one revision; more take several\n" +
          "transactions. If a key changes after the preview, the command stops with exit code 4 and can be run again.\n" +
          "Keys that had a lease, and new keys that have one, are left alone. The earlier values must fit in memory.",
        json: 'one line per change, {"type":"create","key"}, and then {"type":"summary","create":1,"change":0,"delete":2,"unchanged":7,"leased":0,"restored":true}',
        examples: ["kv restore --prefix shop/ --revision 12 --dry-run", "kv restore backup.qsnap --prefix shop/"],
      }),
    )
    .action(async (file: string | undefined, options: RestoreOptions, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      const prefix = argumentIn(options.prefix ?? "", options, "--prefix");
      if (prefix.length === 0)
        throw usageError(
          "--prefix is missing or empty; a whole cluster is restored with kv init --from-snapshot FILE, or for parties kv party found --from-snapshot FILE",
        );
      const { revision, keepNew = false } = options;
      if ((file === undefined) === (revision === undefined)) throw usageError("specify either a file or --revision");
      const { earlierFile, earlierRevision } = await import("../restore/sources.ts");
      const { makeChanges, planOf, stepsOf } = await import("../restore/changes.ts");
      const saved = file === undefined ? null : await earlierFile(io, globals, file, prefix);
      await withKv(globals, io, async (kv) => {
        const earlier = saved ?? (await earlierRevision(kv, prefix, revision as bigint));
        // A wrong file or a mistyped prefix would otherwise delete every key.
        if (earlier.size === 0)
          throw usageError(
            `${file ?? `revision ${revision}`} has no key that begins with ${printable(prefix)}; nothing was changed`,
          );
        const plan = await planOf(kv, prefix, earlier, keepNew);
        const { changes } = plan;
        await writeLines(io, changes, ({ type, key }) =>
          format === "json" ? JSON.stringify({ type, ...bytesField("key", key) }) : `${type}\t${printable(key)}`,
        );
        const steps = stepsOf(changes).length;
        if (steps > 1)
          writeErr(io, `kv: the changes take ${steps} transactions, so readers can see the states between them\n`);
        await warnOfNewOwners(io, kv, changes);
        const restored = !options.dryRun;
        if (restored && !options.yes && changes.length > 0) await ask(io, [countsText(plan)]);
        if (restored) await makeChanges(kv, changes);
        const summary = JSON.stringify({ type: "summary", ...countsOf(plan), restored });
        await writeOut(
          io,
          `${format === "json" ? summary : `${restored ? "restored" : "dry run"}: ${countsText(plan)}`}\n`,
        );
      });
    });
}

function countsOf({ changes, unchanged, leased }: Plan): Record<Change["type"] | "unchanged" | "leased", number> {
  const counts = { create: 0, change: 0, delete: 0, unchanged, leased };
  for (const { type } of changes) counts[type]++;
  return counts;
}

function countsText(plan: Plan): string {
  const { create, change, delete: remove, unchanged, leased } = countsOf(plan);
  return `create ${create}, change ${change}, delete ${remove}, unchanged ${unchanged}${leased > 0 ? `, skip ${leased} with a lease` : ""}`;
}

async function warnOfNewOwners(io: Io, kv: BytesKv, changes: readonly Change[]): Promise<void> {
  const me = await kv.whoami().catch(() => null);
  const rules = new RuleFinder((me?.rules ?? []).map(({ prefix, kind }) => ({ prefix: latin1(prefix), kind })));
  const taken = changes.filter(({ type, key }) => type === "create" && rules.of(latin1(key))?.kind === "owned").length;
  if (taken > 0 && me?.party)
    writeErr(io, `kv: warning: ${me.party} will own ${taken} of the created keys, whoever owned them before\n`);
}
