/** `kv audit follow|check|log`: the certified log, kept outside the cluster (docs/operating/audit.md). */

import { InvalidArgumentError, Option } from "commander";
import { latin1 } from "../../protocol/base/bytes.ts";
import { isName } from "../../protocol/governance/names.ts";
import { Command } from "../input/command.ts";
import { parseDurationMs } from "../input/durations.ts";
import { globalsAndFormat, globalsOf, requireFormat } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option, keyArgument } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import { anyClusterOption } from "../input/trust.ts";
import type { Io } from "../terminal/io.ts";

const EVERY_MS = 1_000;
const FOLDER = "directory written by kv audit follow";
const TRUST =
  "The command works offline, but needs free space for the state in the archive directory or, failing that, in $TMPDIR. The\n" +
  "archive must belong to the cluster of --cluster (or $KV_CLUSTER), and match the views in CLUSTER.views.";

export function auditCommand(io: Io, end: (code: number) => void): Command {
  return new Command("audit")
    .description("archive the certified log outside the cluster, verify it, and see who changed what")
    .helpText({ examples: ["kv audit follow archive --once", "kv audit log archive --prefix user/"] })
    .addCommand(followCommand(io))
    .addCommand(checkCommand(io, end))
    .addCommand(logCommand(io, end));
}

function followCommand(io: Io): Command {
  return new Command("follow")
    .description("append the certified log to an archive until Ctrl-C")
    .argument("<dir>", "archive directory; created if it does not exist")
    .option("--once", "exit once the archive contains every write that was acknowledged before the command started")
    .addOption(
      new Option("--every <duration>", "how often to poll the replicas (default: 1s)")
        .argParser(parseDurationMs)
        .conflicts("once"),
    )
    .option("--origin <file>", "for a new archive of a restored cluster: the snapshot it was restored from")
    .helpText({
      notes:
        "The command needs a client key that can read every key. The archive retains deleted values. Replicas usually keep 120,000\n" +
        "instances of the log, but only about 10 seconds of it while they are freeing disk space. If the log is no longer available,\n" +
        "the archive records a gap and continues from a snapshot. If the cluster proves a history that differs from the archive's, the\n" +
        "exit code is 4 (OTHER_HISTORY).\n" +
        "--timeout limits how long --once waits without progress (default: 1m). After a new gap, --once exits with 4.\n" +
        "Before recording a gap, the command waits up to half of\n" +
        "that time for unresponsive replicas.",
      json:
        'one line for each event: {"type":"following" or "kept","instance":120,"digest"}, {"type":"view","view":1}, ' +
        '{"type":"snapshot","instance":90,"lostFrom":41}; lostFrom is the first instance of a gap, or null at the beginning',
      examples: ["kv audit follow archive", "kv audit follow archive --once -o json"],
    })
    .action(async (directory: string, options: { once?: true; every?: number; origin?: string }, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { once = false, every: everyMs = EVERY_MS, origin = null } = options;
      const { followCluster } = await import("../audit/follow-command.ts");
      await followCluster(io, globals, { directory, once, everyMs, origin, format });
    });
}

function checkCommand(io: Io, end: (code: number) => void): Command {
  return new Command("check")
    .description("verify and replay an archive, and check receipts against it")
    .argument("<dir>", FOLDER)
    .argument("[receipts...]", "files written by kv receipt or --receipt, or saved mirror responses")
    .option("--former-view", "accept an archive whose first snapshot relies on replica keys that have been replaced")
    .addOption(anyClusterOption("archive"))
    .helpText({
      notes:
        "The exit code is 4 if there is a gap, corruption, a missing file, a contradiction, or a false or invalid receipt. It is 1 if\n" +
        "the only problem is a receipt that the archive does not cover. Without --former-view, it is also 4 if the first snapshot\n" +
        "relies on replaced keys.\n" +
        TRUST,
      json:
        '{"valid":true,"directory","cluster","whole":true,"instance":120,"digest","view":0,"executed":[{"after","last":{"instance":120,' +
        '"revision":"40","timeMs"}}],"changes":40,"statements":2,"findings":[{"type":"gap","text","from":41,"to":90}],"remarks":[],' +
        '"receipts":[{"file","kind":"keys","verdict":"true","why":null}]}; valid is true if the exit code is 0; cluster is the genesis digest; verdict is true, false, outside or invalid',
      examples: ["kv audit check archive --cluster cluster.json", "kv audit check archive greeting.receipt -o json"],
    })
    .action(
      async (
        directory: string,
        files: string[],
        options: { formerView?: true; anyCluster?: true },
        command: Command,
      ) => {
        const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
        const { checkArchive } = await import("../audit/check-command.ts");
        end(await checkArchive(io, globals, { ...options, directory, files, format }));
      },
    );
}

interface LogOptions extends ArgumentForm {
  readonly prefix?: string;
  readonly key?: string;
  readonly writer?: string;
  readonly since?: number;
  readonly until?: number;
  readonly fromRevision?: bigint;
  readonly toRevision?: bigint;
  readonly keysOnly?: true;
  readonly anyCluster?: true;
}

function logCommand(io: Io, end: (code: number) => void): Command {
  return new Command("log")
    .description("show who changed which key and when, and what administrators changed")
    .argument("<dir>", FOLDER)
    .option("--prefix <prefix>", "only changes to keys with this prefix")
    .addOption(new Option("--key <key>", "only changes to this key").conflicts("prefix"))
    .option("--writer <who>", "only changes by this client name, party or client id (at least 8 digits)", parseWriter)
    .option("--since <time>", "start time, such as 2030-01-31 or 2030-01-31T12:00:00Z", parseTimeMs)
    .option("--until <time>", "end time; a date without a time means 00:00 UTC", parseTimeMs)
    .option("--from-revision <revision>", "start revision", parseRevision)
    .option("--to-revision <revision>", "end revision", parseRevision)
    .option("--keys-only", "omit the values")
    .addOption(anyClusterOption("archive"))
    .addOption(base64Option())
    .helpText({
      notes:
        "Each line shows the revision, time, writer, put or delete, key and value, oldest first. Changes in one transaction share a\n" +
        "revision. Names are shown as they were at the time. --prefix and --key omit administrators' statements and clients that a\n" +
        "party added or revoked. Gaps and corruption are reported on stderr, and the exit code is then 4. It is 1 if a time or\n" +
        "a revision asks for changes from before the archive's beginning, or after its end.\n" +
        TRUST,
      json:
        'one line each: a change as kv watch prints it, with "timeMs", "writer" (null if a lease ended) and "writerName" if it has one; ' +
        'or {"type":"statement","statement":"grant","title","fields":[{"label","value"}],"refusal":null,"signers":[{"key","name"}],"sender":{"key","name"},' +
        '"timeMs","instance"}; or {"type":"add-client"|"revoke-client","client":{"key","name"},"sender":{"key","name"},"timeMs","instance"}',
      examples: [
        "kv audit log archive --prefix user/",
        "kv audit log archive --writer alice --since 2026-01-01 -o json",
      ],
    })
    .action(async (directory: string, options: LogOptions, command: Command) => {
      const globals = globalsOf(command);
      const request = {
        directory,
        keys: keysOf(options),
        writer: options.writer ?? null,
        sinceMs: options.since ?? 0,
        untilMs: options.until ?? Number.POSITIVE_INFINITY,
        fromRevision: Number(options.fromRevision ?? 0),
        toRevision: Number(options.toRevision ?? Number.POSITIVE_INFINITY),
        keysOnly: options.keysOnly === true,
        anyCluster: options.anyCluster,
        format: requireFormat(globals, ["simple", "json"]),
      };
      const { printLog } = await import("../audit/log-command.ts");
      end(await printLog(io, globals, request));
    });
}

function keysOf(options: LogOptions): ((key: string) => boolean) | null {
  if (options.key !== undefined) {
    const wanted = latin1(keyArgument(options.key, options));
    return (key) => key === wanted;
  }
  if (options.prefix === undefined) return null;
  const prefix = latin1(argumentIn(options.prefix, options, "--prefix"));
  return (key) => key.startsWith(prefix);
}

function parseWriter(text: string): string {
  if (/^[0-9a-f]{8,64}$/i.test(text)) return text.toLowerCase();
  if (isName(text)) return text;
  throw new InvalidArgumentError("Expected a name like alice or alice/app, or 8 to 64 digits of an id.");
}

/** A time must include its zone, so that a command means the same on every machine. */
function parseTimeMs(text: string): number {
  const [, date = ""] =
    /^(\d{4}-\d\d-\d\d)(?:T\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?(?:Z|[+-]\d\d:\d\d))?$/.exec(text) ?? [];
  const timeMs = Date.parse(text);
  // `Date` would roll February 30 over into March.
  if (!Number.isNaN(timeMs) && new Date(date).toJSON()?.startsWith(date)) return timeMs;
  throw new InvalidArgumentError(
    "Expected a date, or a time with its zone: 2030-01-31, 2030-01-31T12:00:00Z, 2030-01-31T13:00+01:00.",
  );
}
