/** The options with which `kv get` and `kv range` read from mirrors. */
import { type Command, Option } from "commander";
import { parseRevision } from "../input/numbers.ts";
import { parseDurationMs } from "../terminal/duration.ts";
import { usageError } from "../terminal/exit.ts";

export interface FromMirrors {
  readonly mirror?: readonly string[];
  /** In milliseconds. */
  readonly maxAge?: number;
  readonly minRevision?: bigint;
}

export const MIRROR_NOTES =
  "With --mirror the command needs only the cluster file, and checks the mirror's proof. Exit code 4 if the answer is false, 3 if it\n" +
  "is too old or missing.";

/** `others` are the names of the options that mirrors do not have. */
export function addMirrorOptions(command: Command, others: string[]): Command {
  return command
    .addOption(
      new Option("--mirror <url>", "read from this mirror instead of the cluster; repeat it for more mirrors")
        .argParser((url, before: string[] = []) => [...before, url])
        .conflicts(others),
    )
    .option("--max-age <duration>", "with --mirror: refuse an older answer (default: 1m)", parseDurationMs)
    .option("--min-revision <revision>", "with --mirror: wait for an answer from this revision on", parseRevision);
}

/** @throws CommandExit (usage) */
export function usesMirrors({ mirror, maxAge, minRevision }: FromMirrors): boolean {
  if (mirror === undefined && (maxAge ?? minRevision) !== undefined) {
    throw usageError("--max-age and --min-revision need --mirror; the cluster itself always has the newest state");
  }
  return mirror !== undefined;
}
