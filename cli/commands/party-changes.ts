/**
 * `kv party add`, `replace`, `remove` and `successor`: one change for a party's replica, administrator, client and
 * names.
 */

import { Command, Option } from "commander";
import type { JoiningParty, ProposedChange } from "../../admin/route/steps.ts";
import { ADMINISTRATORS_MAX } from "../../protocol/base/limits.ts";
import { helpTail } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { submitJoint, withJointOptions } from "../proposal/joint.ts";
import { forceOption, PROPOSED_JSON, type ProposeOptions, withPropose, withWait } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { NO_CLIENTS_WARNING } from "../signers/connecting.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION } from "../view/administrators.ts";

interface PartyOptions extends ProposeOptions {
  readonly threshold?: number;
  readonly successor?: string;
  readonly clients?: JoiningParty["clients"];
}

const JOINS =
  "The new party runs kv party init --join, starts kv-server, and sends its party file. Each approver confirms the keys in the\n" +
  "proposal with that party. The last approval waits until the new replica has fetched the state.";
const LEAVES =
  "The party's named clients lose their rights. Unnamed clients keep theirs, so name or revoke them first, or add --force.";

function partyChange(name: string, description: string, help: { notes: string; examples: string[] }): Command {
  const threshold = new Option(
    "--threshold <n>",
    "number of administrators who must sign afterwards (default: unchanged, but a threshold that equals the quorum follows the new quorum)",
  ).argParser(integerIn({ min: 1, max: ADMINISTRATORS_MAX }));
  const command = new Command(name)
    .description(description)
    .option(...ADMIN_KEY_OPTION)
    .addOption(threshold)
    .option("--dry-run", "show the steps, but do not sign them")
    .addOption(forceOption());
  const json = `{"applied":true,"steps":[{"type","title","fields"}]}; ${PROPOSED_JSON}`;
  return withPropose(command).addHelpText(...helpTail({ ...help, json }));
}

function withJoining(command: Command): Command {
  const text =
    "rights of the new party's client: read everything and write under NAME/ (own) or anywhere (all), or no rights";
  return withWait(command)
    .argument("<party.json>", "the file that kv party init --join wrote for the new party")
    .addOption(new Option("--clients <rights>", text).choices(["own", "all", "none"]).default("own"));
}

const lowerCase = (word: string): string => word.toLowerCase();

function successorOption(): Option {
  return new Option("--successor <party>", "the party that will own its keys (default: they have no owner)").argParser(
    lowerCase,
  );
}

function successorCommand(io: Io): Command {
  return withJointOptions(new Command("successor"))
    .description("give the keys of a removed party to another party")
    .argument("<name>", "the removed party", lowerCase)
    .argument("[successor]", "the party that will own its keys and leases", lowerCase)
    .option("--none", "delete the party's successor, so that its keys have no owner")
    .addHelpText(
      ...helpTail({
        notes:
          "No key is rewritten. A key counts towards the successor's quota once the successor writes it. To write them, its clients need the usual rights.",
        json: `{"applied":true,"steps":[…]}; ${PROPOSED_JSON}`,
        examples: ["kv party successor dave alice --propose"],
      }),
    )
    .action((party: string, successor: string | undefined, { none }: { readonly none?: true }, command: Command) => {
      if ((successor === undefined) === (none === undefined)) throw usageError("specify either a successor or --none");
      return submitJoint(io, command, { type: "successor", party, successor: successor ?? null });
    });
}

async function joining(path: string, { clients }: PartyOptions): Promise<JoiningParty> {
  const { readParty } = await import("../party/read-party.ts");
  return { file: readParty(path).file, clients };
}

export function partyChangeCommands(io: Io): Command[] {
  const add = partyChange("add", "add a party: its replica, its administrator and its client", {
    notes: JOINS,
    examples: ["kv party add erin.party.json --propose"],
  });
  const replace = partyChange("replace", "replace a party with a new one", {
    notes: `${JOINS}\n${LEAVES}`,
    examples: ["kv party replace dave erin.party.json --propose"],
  })
    .argument("<name>", "the party to remove")
    .addOption(successorOption());
  const remove = partyChange("remove", "remove a party: its replica, its administrator and its clients", {
    notes: `If too few replicas would remain for the current f, f is lowered first. If it falls to 0, this command and each approval need --force.\n${LEAVES}`,
    examples: ["kv party remove dave --propose --force", "kv party remove dave --successor alice --propose"],
  })
    .argument("<name>", "the party to remove")
    .addOption(successorOption());
  return [
    withJoining(add).action(async (path: string, options: PartyOptions, command: Command) => {
      const party = await joining(path, options);
      await changeParties(io, command, { type: "addParty", party, threshold: options.threshold });
    }),
    withJoining(replace).action(async (name: string, path: string, options: PartyOptions, command: Command) => {
      const party = await joining(path, options);
      await changeParties(io, command, {
        type: "replaceParty",
        name,
        party,
        threshold: options.threshold,
        successor: options.successor,
      });
    }),
    remove.action((name: string, options: PartyOptions, command: Command) =>
      changeParties(io, command, {
        type: "removeParty",
        name,
        threshold: options.threshold,
        successor: options.successor,
      }),
    ),
    successorCommand(io),
  ];
}

async function changeParties(io: Io, command: Command, change: ProposedChange): Promise<void> {
  const invocation = invocationOf(io, command);
  const options = command.opts<PartyOptions>();
  if (options.clients === "none") writeErr(io, `warning: ${NO_CLIENTS_WARNING}\n`);
  await submitChange(invocation, options, { change, manner: "confirmed" });
}
