/**
 * The `kv` program as a function of its arguments and streams. Guarantees:
 * - stdout contains only results.
 * - Every failure prints one line on stderr and sets its exit code (terminal/exit.ts).
 * - Without a quorum, stderr also gets a line for each alarm that the replicas report.
 */

import { Command } from "commander";
import { setSecure } from "../admin/members/network.ts";
import { knownView } from "../client/files/known-cluster.ts";
import { readVariable } from "../platform/environment.ts";
import { addSources } from "../platform/stack-sources.ts";
import { BUILD, versionText } from "../platform/version.ts";
import { alarmsBehind } from "./cluster/alarms-behind.ts";
import { auditCommand } from "./commands/audit.ts";
import { benchCommand } from "./commands/bench.ts";
import { clientCommand } from "./commands/client.ts";
import { completionCommand } from "./commands/completion.ts";
import { devCommand } from "./commands/dev.ts";
import { etcdCommand } from "./commands/etcd.ts";
import { deleteCommand, getCommand } from "./commands/get.ts";
import { compactCommand, countCommand, historyCommand } from "./commands/history.ts";
import { adminKeyCommand, clientKeyCommand, idCommand } from "./commands/id.ts";
import { exportCommand, importCommand } from "./commands/import.ts";
import { initCommand } from "./commands/init.ts";
import { leaderCommand } from "./commands/leader.ts";
import { leaseCommand } from "./commands/lease.ts";
import { listCommand } from "./commands/list.ts";
import { lockCommand } from "./commands/lock.ts";
import { mirrorCommand } from "./commands/mirror.ts";
import { nameCommand } from "./commands/name.ts";
import { offerCommand } from "./commands/offer.ts";
import { partyCommand } from "./commands/party.ts";
import { proposalCommand } from "./commands/proposal.ts";
import { casCommand, putCommand } from "./commands/put.ts";
import { rangeCommand } from "./commands/range.ts";
import { receiptCommand } from "./commands/receipt.ts";
import { recoverCommand } from "./commands/recover.ts";
import { restoreCommand } from "./commands/restore.ts";
import { retentionCommand } from "./commands/retention.ts";
import { ruleCommand } from "./commands/rule.ts";
import { signCommand } from "./commands/sign.ts";
import { snapshotCommand } from "./commands/snapshot.ts";
import { statusCommand } from "./commands/status.ts";
import { txnCommand } from "./commands/txn.ts";
import { uiCommand } from "./commands/ui.ts";
import { verifyCommand } from "./commands/verify.ts";
import { viewCommand } from "./commands/view.ts";
import { watchCommand } from "./commands/watch.ts";
import { whoamiCommand } from "./commands/whoami.ts";
import {
  addGlobalOptions,
  chooseCluster,
  type Globals,
  helpTail,
  takeEnvironment,
  takeFileContents,
} from "./input/globals.ts";
import { refuseLostBytes } from "./input/key-arguments.ts";
import { checkPaths, helpInsteadOfData, refuseRepeatedOptions, refuseScriptMistakes } from "./input/script-mistakes.ts";
import { EXIT, endingOf } from "./terminal/exit.ts";
import { type Io, writeErr } from "./terminal/io.ts";
import { withProposals } from "./terminal/party-advice.ts";
import { oneLine } from "./terminal/text.ts";

const EXIT_CODES = `Exit codes:
  0  the job is done, and the answer is yes
  1  key not found
  2  invalid usage or input
  3  no quorum or timeout
  4  refused by the cluster: failed condition, exceeded limit or missing permission; or a file that is not valid
  5  kv status: the cluster serves, but an operator must act
  70 internal error in kv (KV_DEBUG=1 prints the stack trace)

Global options can appear before or after the command.`;

/** These commands print JSON, or keys, commands and addresses that users copy. */
const VERBATIM_COMMANDS = ["export", "dump", "init", "ui", "id", "client-key", "admin-key", "completion"];

/** These commands print JSON in every output format. */
const JSON_COMMANDS = ["export", "dump"];
/** These commands change nothing, and their output may be long or endless. */
const LISTINGS = ["range", "list", "export", "dump", "log", "watch"];

/** Whether the command has nothing left to do once nobody reads its output. */
function onlyPrints(command: Command): boolean {
  const { receipt, watch } = command.opts();
  if (command.name() === "status") return watch !== undefined;
  return LISTINGS.includes(command.name()) && command.parent?.name() !== "proposal" && receipt === undefined;
}

/** The commands under their headings in `kv --help`, everyday commands first. */
function commandGroups(io: Io, end: (code: number) => void): Record<string, Command[]> {
  return {
    "Read and write keys:": [
      putCommand(io),
      getCommand(io, end),
      deleteCommand(io, end),
      rangeCommand(io),
      listCommand(io),
      countCommand(io),
      watchCommand(io, end),
      historyCommand(io, end),
      casCommand(io, end),
      txnCommand(io, end),
      leaseCommand(io),
      lockCommand(io, end),
    ],
    "Run and monitor a cluster:": [
      devCommand(io),
      initCommand(io),
      statusCommand(io, end),
      uiCommand(io),
      benchCommand(io),
    ],
    "Back up, migrate and compact data:": [
      snapshotCommand(io),
      recoverCommand(io),
      importCommand(io),
      exportCommand(io),
      restoreCommand(io),
      etcdCommand(io),
      compactCommand(io),
      retentionCommand(io),
    ],
    "Manage clients and access:": [
      clientCommand(io),
      whoamiCommand(io),
      idCommand(io),
      clientKeyCommand(io),
      adminKeyCommand(io),
      nameCommand(io),
    ],
    "Change the cluster:": [viewCommand(io), leaderCommand(io), proposalCommand(io), signCommand(io)],
    "Share a cluster among parties:": [partyCommand(io), ruleCommand(io), offerCommand(io)],
    "Prove and audit:": [receiptCommand(io), verifyCommand(io), mirrorCommand(io), auditCommand(io, end)],
    "Help and shell completion:": [completionCommand(io)],
  };
}

/** A command that has printed its output calls `end` to set a nonzero exit code. */
export function buildProgram(streams: Io, end: (code: number) => void): Command {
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
    .configureHelp({ showGlobalOptions: true })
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
    refuseLostBytes(rawArgs);
    refuseScriptMistakes(command, rawArgs);
    const isJson = program.opts().output === "json" || JSON_COMMANDS.includes(command.name());
    escapesJson = isJson && program.opts().utf8 !== true;
    streams.endWithStdout?.(onlyPrints(command));
  });
  for (const [heading, commands] of Object.entries(commandGroups(io, end))) {
    program.commandsGroup(heading);
    for (const command of commands) {
      for (const each of [command, ...command.commands]) each.copyInheritedSettings(program);
      refuseRepeatedOptions(command);
      program.addCommand(command);
    }
  }
  // Added last, so that `kv --help` lists it in the last group.
  program.helpCommand("help [command]", "show help for a command");
  const examples = ["kv dev", "kv put greeting hello", "kv get greeting -o json", "kv status"];
  return program.addHelpText(...helpTail({ notes: EXIT_CODES, examples }));
}

/** Returns the exit code. `argv` excludes the interpreter and script. */
export async function run(argv: readonly string[], io: Io): Promise<number> {
  let exitCode: number = EXIT.OK;
  const program = buildProgram(io, (code) => {
    exitCode = code;
  });
  try {
    await program.parseAsync(argv, { from: "user" });
    return exitCode;
  } catch (error) {
    const verb = verbIn(program, argv);
    const named = program.commands.find((command) => command.name() === verb);
    const ending = endingOf((named && helpInsteadOfData(error, named)) ?? error, verb);
    if (ending.line !== "") writeErr(io, `${await fitted(ending.line, program.opts())}\n`);
    if (!io.network)
      for (const line of await alarmsBehind(error, program.opts())) writeErr(io, `kv: ${oneLine(line)}\n`);
    if (ending.exitCode === EXIT.DEFECT && readVariable(io.env, "KV_DEBUG"))
      writeErr(io, `${addSources(error as Error).stack}\n`);
    return ending.exitCode;
  }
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
 * The command with its subcommand, such as `client grant`. Stops at the first unknown word, which may be an argument.
 */
function verbIn(program: Command, argv: readonly string[]): string | null {
  const takesValue = (word = ""): boolean =>
    program.options.some(({ long, short, required }) => required && (word === long || word === short));
  const path: string[] = [];
  let command: Command | undefined = program;
  for (const word of argv.filter((word, at) => !word.startsWith("-") && !takesValue(argv[at - 1]))) {
    command = command.commands.find((each) => each.name() === word);
    if (!command) break;
    path.push(word);
  }
  return path.length > 0 ? path.join(" ") : null;
}
