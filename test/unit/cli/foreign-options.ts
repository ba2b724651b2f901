/** Finds advice that cannot be followed, because it names an option that the command lacks. */
import type { Command } from "commander";
import { loadCommands } from "../../../cli/command-table.ts";
import { buildProgram } from "../../../cli/program.ts";
import type { Io } from "../../../cli/terminal/io.ts";

const OPTION = /(?<![\w-])--[a-z][a-z0-9-]*/g;
/** Texts whose options belong to something else than the running command. */
const ELSEWHERE: readonly RegExp[] = [
  /^Usage: [\s\S]*/gm,
  // Another command, up to the end of its clause. test/unit/repository/advice.test.ts checks those of `kv`.
  /(?:\bkv|\bkv-server|(?<!-)\betcd(?:ctl|utl)?|main\.js) [^;\n]*/g,
  /NODE_OPTIONS=\S+/g,
  // The command that wrote an input file.
  /(?:write it without|was made with|member\/snap\/db add) [^;\n]*/g,
  // The operations of `kv txn` have options of their own.
  /^kv: line \d+: .*/gm,
];

/** The options in `text` that neither the command of `argv` has, nor the user typed. */
export async function foreignOptions(argv: readonly string[], text: string, io: Io): Promise<string[]> {
  const typed = argv.join(" ");
  const own = ELSEWHERE.reduce((rest, pattern) => rest.replace(pattern, ""), text);
  const named = (own.match(OPTION) ?? []).filter((flag) => !typed.includes(flag));
  if (named.length === 0) return [];
  const program = buildProgram(io, () => undefined, await loadCommands());
  const below = (parent: Command, word: string): Command =>
    parent.commands.find((each) => each.name() === word) ?? parent;
  const known = [...program.options, ...argv.reduce(below, program).options].map(({ long }) => long);
  return named.filter((flag) => flag !== "--help" && !known.includes(flag));
}
