/** The options with which `kv get` and `kv range` read from mirrors. */

import { Option } from "commander";
import type { Command } from "../input/command.ts";
import { parseDurationMs } from "../input/durations.ts";
import { parseRevision } from "../input/numbers.ts";
import { usageError } from "../terminal/exit.ts";

export interface FromMirrors {
  readonly mirror?: readonly string[];
  /** In milliseconds. */
  readonly maxAge?: number;
  readonly minRevision?: bigint;
}

export const MIRROR_NOTES =
  "With --mirror the command needs only the cluster file, and verifies the mirror's proof. Exit code 4 if the response is\n" +
  "invalid, 3 if it is stale or missing.";

/** `others` are the options that conflict with --mirror. */
export function addMirrorOptions(command: Command, others: string[]): Command {
  return command
    .addOption(
      new Option("--mirror <url>", "read from this mirror instead of the cluster; repeat it for more mirrors")
        .argParser((url, before: string[] = []) => [...before, url])
        .conflicts(others),
    )
    .option("--max-age <duration>", "with --mirror: reject a response older than this (default: 1m)", parseDurationMs)
    .option("--min-revision <revision>", "with --mirror: wait for a response at this revision or later", parseRevision);
}

/** @throws CommandExit (usage) */
export function usesMirrors({ mirror, maxAge, minRevision }: FromMirrors): boolean {
  if (mirror === undefined && (maxAge ?? minRevision) !== undefined) {
    throw usageError("--max-age and --min-revision need --mirror; the cluster itself always has the newest state");
  }
  return mirror !== undefined;
}
