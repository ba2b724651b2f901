/**
 * `kv import` and `kv restore` accept only this cluster's snapshots, because they can verify no others. Their refusal
 * of another cluster's names the commands that load its keys.
 */
import { existsSync } from "node:fs";
import { parse } from "node:path";
import type { Command } from "commander";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shellPath, shellWord } from "../../protocol/config/shell-words.ts";
import { programWord } from "../input/pasted.ts";
import { isPipe } from "../input/piped-files.ts";
import type { Io } from "../terminal/io.ts";

/** Returns any other error unchanged. `file` is the argument of `command`. */
export function withLoadingCommands(
  error: unknown,
  { io, command, file }: { readonly io: Io; readonly command: Command; readonly file: string | undefined },
): unknown {
  if (!(error instanceof QuorateError) || error.detail.otherCluster !== true || file === undefined) return error;
  const kv = programWord("kv", io);
  const isPiped = isPipe(file);
  const dump = unbroken(shellPath(unusedName(isPiped ? "snapshot" : parse(file).name)));
  // A pipe would not do: a restore asks on stdin, and an import checks only a file before it writes.
  const first = `${kv} snapshot dump ${isPiped ? "FILE" : unbroken(shellPath(file))} --any-cluster > ${dump}`;
  const second = [kv, ...repeatedWords(command, { file, dump })].join(" ");
  const todo = `if you trust its origin, ${isPiped ? "save it as FILE, and " : ""}load its keys with`;
  const message = `${error.message}; ${todo} \`${first} && ${second}\``;
  return new QuorateError(error.code, message, error.detail, error);
}

/** Quotes adjacent spaces apart, because an error line would show them as escapes, which name another file. */
function unbroken(quoted: string): string {
  const reopen = quoted.startsWith("$") ? "'$'" : quoted.charAt(0).repeat(2);
  return quoted.replace(/ (?= )/g, () => ` ${reopen}`);
}

function unusedName(stem: string): string {
  let name = `${stem}.jsonl`;
  for (let number = 2; existsSync(name); number++) name = `${stem}-${number}.jsonl`;
  return name;
}

/** All options are repeated, because without `--cluster` or `--dry-run` the command would do something else. */
function repeatedWords(command: Command, { file, dump }: { file: string; dump: string }): string[] {
  const program = command.parent as Command & { readonly rawArgs: readonly string[] };
  const options = [...program.options, ...command.options].filter(({ required }) => required);
  const takesValue = (word = ""): boolean => options.some(({ long, short }) => word === long || word === short);
  const words = program.rawArgs;
  const fileAt = words.findLastIndex((word, at) => word === file && !takesValue(words[at - 1]));
  return words.map((word, at) => (at === fileAt ? dump : unbroken(shellWord(word))));
}
