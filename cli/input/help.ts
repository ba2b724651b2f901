/**
 * The layout of every help of `kv`: what most users need comes first, and nothing is left out. A command's help begins
 * with examples and its common options. `kv --help` begins with the first group of command-table.ts.
 */
import type { Help, Option, Command as Parser } from "commander";
import { Command, type HelpParts } from "./command.ts";

/** More examples would push the common options off the first screen. */
const FIRST_EXAMPLES_MAX = 3;
/** So few options need no second heading. */
const UNDIVIDED_OPTIONS_MAX = 4;
/** These options are common in every command that has them. */
const ALWAYS_COMMON = ["--dry-run", "--propose"];
/** The options of signing and proposing, which many commands share. They follow a command's own. */
const LAST = [
  "--admin-key",
  "--yes",
  "--note",
  "--valid-for",
  "--steps",
  "--values",
  "--no-compare",
  "--sign-only",
  "--force",
];
const MORE_HELP = "kv COMMAND --help explains a command. All other commands follow.";

/** For Commander's `configureHelp`. */
export function formatHelp(command: Parser, help: Help): string {
  const parts: HelpParts = command instanceof Command ? command.helpParts : { examples: [] };
  const sections = [
    `Usage: ${help.commandUsage(command)}`,
    help.boxWrap(help.commandDescription(command), help.helpWidth ?? 80),
    ...(command.parent ? commandSections(command, parts, help) : programSections(command, parts, help)),
  ];
  return `${sections.filter((section) => section !== "").join("\n\n")}\n`;
}

function programSections(program: Parser, { examples, notes = "" }: HelpParts, help: Help): string[] {
  const [everyday = "", ...others] = commandLists(program, help);
  const options = optionList("Options:", help.visibleOptions(program), help);
  return [everyday, exampleList("Examples:", examples), MORE_HELP, ...others, options, notes];
}

function commandSections(command: Parser, parts: HelpParts, help: Help): string[] {
  const { examples, notes = "", json } = parts;
  const visible = help.visibleOptions(command);
  const own = visible.filter(({ long }) => long !== "--help");
  const globals = [...help.visibleGlobalOptions(command), ...visible.filter((option) => !own.includes(option))];
  const rows = help
    .visibleArguments(command)
    .map((each): Row => [help.argumentTerm(each), help.argumentDescription(each)]);
  return [
    exampleList("Examples:", examples.slice(0, FIRST_EXAMPLES_MAX)),
    table("Arguments:", rows, help),
    ...commandLists(command, help),
    ...optionLists(own, parts, help),
    exampleList("More examples:", examples.slice(FIRST_EXAMPLES_MAX)),
    notes,
    json === undefined ? "" : `With -o json (stable): ${json}`,
    help.showGlobalOptions ? optionList("Global options:", globals, help) : "",
  ];
}

/** An option is common if it is required, or if an example uses it. The examples also give the order. */
function optionLists(options: readonly Option[], parts: HelpParts, help: Help): string[] {
  const required = options.filter(({ mandatory }) => mandatory).map(({ long }) => long);
  const words = parts.examples.flatMap((example) => example.split(" "));
  const names = new Set([...required, ...words, ...(parts.common ?? []), ...ALWAYS_COMMON]);
  const common = [...names].flatMap((name) => options.filter(({ long }) => long === name));
  const rank = ({ long = "" }: Option): number => LAST.indexOf(long);
  const other = options.filter((option) => !common.includes(option)).sort((a, b) => rank(a) - rank(b));
  if (common.length === 0 || other.length === 0 || options.length <= UNDIVIDED_OPTIONS_MAX)
    return [optionList("Options:", [...common, ...other], help)];
  return [optionList("Common options:", common, help), optionList("Other options:", other, help)];
}

function commandLists(parent: Parser, help: Help): string[] {
  const groups = Map.groupBy(help.visibleCommands(parent), (command) => command.helpGroup() || "Commands:");
  // Every command takes options, and the word would cost the descriptions a line each.
  const rowOf = (command: Parser): Row => [
    help.subcommandTerm(command).replace(" [options]", ""),
    help.subcommandDescription(command),
  ];
  return [...groups].map(([heading, commands]) => table(heading, commands.map(rowOf), help));
}

function optionList(heading: string, options: readonly Option[], help: Help): string {
  const rows = options.map((option): Row => [help.optionTerm(option), help.optionDescription(option)]);
  return table(heading, rows, help);
}

function exampleList(heading: string, examples: readonly string[]): string {
  return examples.length === 0 ? "" : [heading, ...examples.map((example) => `  $ ${example}`)].join("\n");
}

type Row = readonly [term: string, description: string];

/** Each table has its own column width, so that a rare option with a long name does not narrow the others. */
function table(heading: string, rows: readonly Row[], help: Help): string {
  if (rows.length === 0) return "";
  const width = Math.max(...rows.map(([term]) => term.length));
  return [heading, ...rows.map(([term, description]) => help.formatItem(term, width, description, help))].join("\n");
}
