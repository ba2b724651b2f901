/**
 * The `kv` program as a function of its arguments and streams. Guarantees:
 * - stdout contains only results.
 * - Every failure prints one line on stderr and sets its exit code (terminal/exit.ts).
 * - Without a quorum, stderr also gets a line for each alarm that the replicas report.
 */

import type { Command as Parser } from "commander";
import { setSecure } from "../admin/members/network.ts";
import { knownView } from "../client/files/known-cluster.ts";
import { readVariable } from "../platform/environment.ts";
import { addSources } from "../platform/stack-sources.ts";
import { BUILD, versionText } from "../platform/version.ts";
import { alarmsBehind } from "./cluster/alarms-behind.ts";
import { isCommand, type LoadedCommand, loadCommands } from "./command-table.ts";
import { acceptDashedData, Command, refuseLostBytes } from "./input/command.ts";
import { DURATION_NOTE } from "./input/durations.ts";
import { addGlobalOptions, chooseCluster, type Globals, takeEnvironment, takeFileContents } from "./input/globals.ts";
import { formatHelp } from "./input/help.ts";
import { checkPaths, helpInsteadOfData, refuseRepeatedOptions, refuseScriptMistakes } from "./input/script-mistakes.ts";
import { EXIT, endingOf } from "./terminal/exit.ts";
import { type Io, writeErr } from "./terminal/io.ts";
import { withProposals, withProposingCommand } from "./terminal/party-advice.ts";
import { oneLine } from "./terminal/text.ts";

const EXIT_CODES = `Exit codes:
  0  the job is done, and the answer is yes
  1  the answer is no: a key is not found, or --exit-code finds a difference
  2  invalid usage or input
  3  no quorum or timeout
  4  refused by the cluster: failed condition, exceeded limit or missing permission; or a file that is not valid
  5  kv status: the cluster serves, but an operator must act
  70 internal error in kv (KV_DEBUG=1 prints the stack trace)

Global options can appear before or after the command.
${DURATION_NOTE}`;

/** These commands print JSON, or keys, commands and addresses that users copy. */
const VERBATIM_COMMANDS = ["export", "dump", "init", "ui", "id", "client-key", "admin-key", "completion"];

/** These commands print JSON in every output format. */
const JSON_COMMANDS = ["export", "dump"];
/** These commands change nothing, and their output may be long or endless. */
const LISTINGS = ["range", "list", "export", "dump", "log", "watch"];

/** Whether the command has nothing left to do once nobody reads its output. */
function onlyPrints(command: Parser): boolean {
  const { receipt, watch } = command.opts();
  if (command.name() === "status") return watch !== undefined;
  return LISTINGS.includes(command.name()) && command.parent?.name() !== "proposal" && receipt === undefined;
}

export function buildProgram(streams: Io, end: (code: number) => void, commands: readonly LoadedCommand[]): Command {
  let verbatim = false;
  let escapesJson = false;
  let stdout = streams.stdout;
  const io: Io = {
    ...streams,
    isVerbatim: () => verbatim,
    escapesJson: () => escapesJson,
    get stdout() {
      return stdout;
    },
    takeStdout() {
      stdout = streams.stderr;
      return streams.stdout;
    },
  };
  const program = new Command("kv")
    .description("Quorate: a replicated key-value store that tolerates Byzantine faults")
    .version(versionText(BUILD), "--version", "print the version, followed by + and the commit")
    .configureHelp({ showGlobalOptions: true, formatHelp })
    .exitOverride()
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      writeErr: (text) => io.stderr.write(text),
      // `run` prints the error instead, on one line.
      outputError: () => {},
    });
  addGlobalOptions(program);
  program.hook("preAction", (_, command) => {
    const warn = (text: string): void => writeErr(io, `kv: warning: ${text}\n`);
    takeEnvironment(program, io);
    takeFileContents(program, io, warn);
    checkPaths(command);
    verbatim = program.opts().output === "json" || VERBATIM_COMMANDS.includes(command.name());
    setSecure(program.opts().secure === true);
    const { rawArgs } = program as Command & { rawArgs: string[] };
    refuseLostBytes(command, rawArgs);
    refuseScriptMistakes(command, rawArgs);
    const isJson = program.opts().output === "json" || JSON_COMMANDS.includes(command.name());
    escapesJson = isJson && program.opts().utf8 !== true;
    streams.endWithStdout?.(onlyPrints(command));
  });
  for (const { heading, make } of commands) {
    const command = make(io, end);
    for (const each of [command, ...command.commands]) each.copyInheritedSettings(program);
    refuseRepeatedOptions(command);
    acceptDashedData(command);
    program.commandsGroup(heading).addCommand(command);
  }
  // Added last, so that `kv --help` lists it in the last group.
  program.helpCommand("help [command]", "show help for a command");
  const examples = ["kv dev", "kv put greeting hello", "kv get greeting -o json", "kv status"];
  return program.helpText({ notes: EXIT_CODES, examples });
}

/** Returns the exit code. `argv` excludes the interpreter and script. */
export async function run(argv: readonly string[], io: Io): Promise<number> {
  let exitCode: number = EXIT.OK;
  const end = (code: number): void => {
    exitCode = code;
  };
  const words = plainWords(argv);
  const program = buildProgram(io, end, await commandsFor(argv, words[0]));
  const path = commandsIn(program, words);
  const named = path.at(-1);
  const verb = named ? path.map((command) => command.name()).join(" ") : null;
  try {
    const args = verb === "lock" ? (await import("./running/command-start.ts")).separateCommand(program, argv) : argv;
    await program.parseAsync(args, { from: "user" });
    return exitCode;
  } catch (error) {
    const ending = endingOf((named && helpInsteadOfData(error, named)) ?? error, verb);
    const proposes = named?.options.some(({ long }) => long === "--propose");
    const line = proposes ? ending.line : withProposingCommand(ending.line);
    if (line !== "") writeErr(io, `${await fitted(line, program.opts())}\n`);
    if (!io.network)
      for (const line of await alarmsBehind(error, program.opts())) writeErr(io, `kv: ${oneLine(line)}\n`);
    if (ending.exitCode === EXIT.DEFECT && readVariable(io.env, "KV_DEBUG"))
      writeErr(io, `${addSources(error as Error).stack}\n`);
    return ending.exitCode;
  }
}

/** Only the named command, unless help, completion or the suggestion for a mistyped name needs them all. */
async function commandsFor(argv: readonly string[], name = ""): Promise<LoadedCommand[]> {
  if (!isCommand(name)) return argv[0] === "--version" ? [] : await loadCommands();
  const needsAll = name === "completion" || argv.includes("--help") || argv.includes("-h");
  return await loadCommands(needsAll ? undefined : name);
}

/** Adds `--propose` to suggested commands if several administrators must sign. */
async function fitted(line: string, globals: Pick<Globals, "cluster">): Promise<string> {
  const proposing = withProposals(line);
  if (proposing === line) return line;
  try {
    return (await knownView(chooseCluster(globals))).administratorThreshold > 1 ? proposing : line;
  } catch {
    return line;
  }
}

/**
 * The command and its subcommand, as in `client grant`. Stops at the first unknown word, which may be an argument.
 */
function commandsIn(program: Parser, words: readonly string[]): Parser[] {
  const path: Parser[] = [];
  let command: Parser | undefined = program;
  for (const word of words) {
    command = command.commands.find((each) => each.name() === word);
    if (!command) break;
    path.push(command);
  }
  return path;
}

/** Without options, and without the values of the global ones. */
function plainWords(argv: readonly string[]): string[] {
  const globals = new Command();
  addGlobalOptions(globals);
  const takesValue = (word = ""): boolean =>
    globals.options.some(({ long, short, required }) => required && (word === long || word === short));
  return argv.filter((word, at) => !word.startsWith("-") && !takesValue(argv[at - 1]));
}
