/** `kv proposal`: administrative changes that await approval, and the log of executed ones (protocol section 11). */

import { Argument, InvalidArgumentError } from "commander";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { Command } from "../input/command.ts";
import { integerIn } from "../input/numbers.ts";
import { outputName, requireReplaceable, writeOutput } from "../input/piped-files.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { governed, invocationOf, READER_KEY_OPTION, reading } from "../proposal/connection.ts";
import {
  forceOption,
  type ProposeOptions,
  STEPS_OPTION,
  VALUES_OPTION,
  withoutOption,
  withWait,
} from "../proposal/options.ts";
import { jsonFor } from "../proposal/values.ts";
import { type Io, writeErr, writeOut, writeReport, writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";

const PROPOSAL_JSON =
  '{"id","state":"pending"|"approved"|"partly-done"|"done"|"void"|"expired"|"superseded","reason","approvals":[{"key","name","castMs"}],' +
  '"rejections","withdrawals","client","needed":3,"steps":[{"state","reason"}],"review":{"title","note","number","notAfterMs","dropsOldClients",' +
  '"steps":[{"type","title","fields":[{"label","value"}],"notes","fault"}],"parties","refusals","risks","warnings"}}';
const FORCE_STOP = ["--force", "submit a change that was withdrawn, or would stop the cluster"] as const;
const AS_SHOW = "the same as kv proposal show";

export function proposalCommand(io: Io): Command {
  return new Command("proposal")
    .description("review, approve and finish proposed changes")
    .helpText({
      notes:
        "Every administrator command accepts --propose. The replicas then store the proposal, along with any others, until enough\n" +
        "administrators have approved it, each from their own machine. The last approval applies the change.",
      examples: ["kv client limit 50000 --propose", "kv proposal list", "kv proposal approve 7f3a"],
    })
    .addCommand(listCommand(io))
    .addCommand(showCommand(io))
    .addCommand(approveCommand(io))
    .addCommand(rejectCommand(io))
    .addCommand(withdrawCommand(io))
    .addCommand(finishCommand(io))
    .addCommand(logCommand(io))
    .addCommand(exportCommand(io))
    .addCommand(importCommand(io));
}

function idArgument(): Argument {
  return new Argument("<id>", "proposal id, or at least its first 4 digits").argParser((id) => {
    if (/^[0-9a-f]{4,64}$/i.test(id)) return id.toLowerCase();
    throw new InvalidArgumentError("Expected 4 to 64 hexadecimal digits, as kv proposal list prints them.");
  });
}

function listCommand(io: Io): Command {
  return new Command("list")
    .description("list unfinished proposals and their approvals")
    .option(...READER_KEY_OPTION)
    .option("--all", "also list finished proposals that have not expired yet")
    .option(...VALUES_OPTION)
    .helpText({
      json: `{"proposals":[…]}; each item is ${AS_SHOW}`,
      examples: ["kv proposal list", "kv proposal list -o json"],
    })
    .action(async (options: { readonly all?: true }, command: Command) => {
      const invocation = invocationOf(io, command, ["simple", "table", "json"]);
      const { listText } = await import("../proposal/text.ts");
      const all = await reading(invocation, (governance) => governance.list());
      const proposals = all.filter(({ state }) => options.all || state !== "done");
      const json = invocation.format === "json";
      await writeOut(io, json ? `${jsonFor(invocation, { proposals })}\n` : listText(invocation, proposals, all));
    });
}

function showCommand(io: Io): Command {
  return new Command("show")
    .description("show every signed field of a proposal, and who approved it")
    .addArgument(idArgument())
    .option(...READER_KEY_OPTION)
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "Everything except names and old values comes from the signed bytes. The note is the proposer's own text and is not verified.\n" +
        "A joint write shows the keys that it adds (+), changes (~) and removes (-). Unchanged lines of a value are left out only if a\n" +
        "signed comparison pins the old value; the JSON has whole values. Values appear only on a terminal, or with --values.",
      json: PROPOSAL_JSON,
      examples: ["kv proposal show 7f3a"],
    })
    .action(async (id: string, _options: object, command: Command) => {
      const invocation = invocationOf(io, command);
      const { printState, reviewText } = await import("../proposal/text.ts");
      const info = await reading(invocation, (governance) => governance.get(id));
      if (invocation.format !== "json") writeReport(io, "stdout", reviewText(invocation, info.review));
      await printState(invocation, info);
    });
}

function approveCommand(io: Io): Command {
  return withWait(new Command("approve"))
    .description("review a proposal and sign all its steps; the last approval applies the change")
    .addArgument(idArgument())
    .option(...ADMIN_KEY_OPTION)
    .option("--yes", "do not ask for confirmation; needs all 64 digits of the id")
    .option(...STEPS_OPTION)
    .addOption(forceOption())
    .addOption(withoutOption())
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "An approval cannot be withdrawn. Before you approve new keys, confirm them with their owner over a channel that the proposer\n" +
        "does not control. If a replica is joining, the last approval waits until that replica has fetched the state.",
      json: AS_SHOW,
      examples: ["kv proposal approve 7f3a"],
    })
    .action(async (id: string, _options: object, command: Command) => {
      const { approveProposal } = await import("../proposal/voting.ts");
      await approveProposal(invocationOf(io, command), id);
    });
}

function rejectCommand(io: Io): Command {
  return new Command("reject")
    .description("tell the other administrators that you do not approve a proposal")
    .addArgument(idArgument())
    .option(...ADMIN_KEY_OPTION)
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "A rejection is advisory: enough other administrators can still approve the change. You can approve a proposal after rejecting\n" +
        "it, but not reject it after approving it.",
      json: AS_SHOW,
      examples: ["kv proposal reject 7f3a"],
    })
    .action(async (id: string, options: ProposeOptions, command: Command) => {
      const invocation = invocationOf(io, command);
      const { linesText, stateLines, withheldLines } = await import("../proposal/text.ts");
      const keys = await administratorsOf(invocation, options.adminKey);
      const info = await governed(invocation, { keys }, (governance) => governance.reject(id));
      const next =
        "the other administrators see your rejection in kv proposal list; it does not block them, so tell them your reasons";
      await writeOut(
        io,
        linesText(
          invocation.format === "json"
            ? [jsonFor(invocation, info)]
            : [...stateLines(info), next, ...withheldLines(info)],
        ),
      );
    });
}

function withdrawCommand(io: Io): Command {
  return new Command("withdraw")
    .description("tell the administrators that you no longer want a proposal that you made")
    .addArgument(idArgument())
    .option(...VALUES_OPTION)
    .option(...ADMIN_KEY_OPTION)
    .helpText({
      notes:
        "Use the key that made the proposal; for a client's, that is --identity. A withdrawal cannot be undone. It is advisory: the\n" +
        "approvals stay valid, but approving or finishing the proposal then needs --force.",
      json: AS_SHOW,
      examples: ["kv proposal withdraw 7f3a"],
    })
    .action(async (id: string, _options: object, command: Command) => {
      const { withdrawProposal } = await import("../proposal/voting.ts");
      await withdrawProposal(invocationOf(io, command), id);
    });
}

function finishCommand(io: Io): Command {
  return withWait(new Command("finish"))
    .description("submit the remaining steps of an approved proposal")
    .addArgument(idArgument())
    .option(...READER_KEY_OPTION)
    .option(...FORCE_STOP)
    .addOption(withoutOption())
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "The last approval does this automatically. If it was interrupted, any party can resume. No step takes effect twice.",
      json: AS_SHOW,
      examples: ["kv proposal finish 7f3a"],
    })
    .action(async (id: string, _options: object, command: Command) => {
      const { finishProposal } = await import("../proposal/voting.ts");
      await finishProposal(invocationOf(io, command), id);
    });
}

function logCommand(io: Io): Command {
  return new Command("log")
    .description("list executed changes, newest first, with their times and signers")
    .option(...READER_KEY_OPTION)
    .option("--limit <n>", "show only the newest n", integerIn({ min: 1, max: 1_000_000 }))
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "The log contains every administrative change, whether or not it was\n" +
        "proposed. It shows the current names. -o table prints one line per change.",
      json:
        '{"entries":[{"instance","time","executed":true,"refusal":null,"signers":[{"key","name"}],"number","notAfterMs",' +
        '"type","title","fields":[{"label","value"}]}],"missing":null|"cut"|"before-level-6"}',
      examples: ["kv proposal log", "kv proposal log --limit 20 -o table"],
    })
    .action(async (options: { readonly limit?: number }, command: Command) => {
      const invocation = invocationOf(io, command, ["simple", "table", "json"]);
      const { logOf, logText } = await import("../proposal/log.ts");
      const log = await reading(invocation, (governance) => logOf(governance, options.limit));
      const text = logText(invocation, log);
      if (invocation.format === "simple") writeReport(io, "stdout", text);
      else await writeOut(io, text);
    });
}

function exportCommand(io: Io): Command {
  return new Command("export")
    .description("write a proposal to a file, for signing with an offline administrator key")
    .addArgument(idArgument())
    .argument("<file>", "output file; only you can read it, because a joint write contains values")
    .option(...READER_KEY_OPTION)
    .helpText({
      notes:
        "The signing machine needs only this file, cluster.json and admin.key. It verifies the file against cluster.json. It shows only\n" +
        "the names that it can verify: by charter.json next to cluster.json, and by FILE.names, which this command writes if keys were\n" +
        "named after the founding.",
      json: '{"file","id"}',
      examples: ["kv proposal export 7f3a p.json"],
    })
    .action(async (word: string, file: string, _options: object, command: Command) => {
      const invocation = invocationOf(io, command);
      const { exportWarnings, linesText, ownCommand } = await import("../proposal/text.ts");
      const { writeNameProofs } = await import("../proposal/name-proofs.ts");
      requireReplaceable(file, "proposal");
      const { id, proofs } = await reading(invocation, async (governance) => {
        const info = await governance.get(word);
        const text = await governance.export(info.id);
        writeOutput(io, file, text, { isPrivate: true });
        for (const warning of exportWarnings(info)) writeErr(io, `${warning}\n`);
        return { id: info.id, proofs: await writeNameProofs(io, governance, { path: file, text }) };
      });
      const name = outputName(file);
      const lines = [
        `wrote proposal ${id} to ${name}`,
        ...(proofs === null ? [] : [`wrote the proofs of its names to ${proofs}; keep the two files together`]),
        `on the machine with admin.key and cluster.json, run: kv sign ${shellPath(name)}`,
        `then bring the file back, and run: ${ownCommand(invocation, `proposal import ${shellPath(name)}`)}`,
      ];
      await writeVerbatim(io, linesText(invocation.format === "json" ? [JSON.stringify({ file, id })] : lines));
    });
}

function importCommand(io: Io): Command {
  return withWait(new Command("import"))
    .description("submit the approvals in a file signed with kv sign; the last one applies the change")
    .argument("<file>", "file that kv proposal export wrote; - for stdin")
    .option(...READER_KEY_OPTION)
    .option("--yes", "do not ask for confirmation if the file's names differ from the cluster's")
    .addOption(forceOption())
    .addOption(withoutOption())
    .option(...VALUES_OPTION)
    .helpText({
      notes:
        "The command reviews the proposal with the cluster's state, which its signers could not see. If that shows a risk, it prints the\n" +
        "review, and submits nothing without --force. Names in the file that differ from the cluster's are such a risk, and also need confirmation.",
      json: AS_SHOW,
      examples: ["kv proposal import p.json"],
    })
    .action(async (path: string, _options: object, command: Command) => {
      const { importProposal } = await import("../proposal/voting.ts");
      await importProposal(invocationOf(io, command), path);
    });
}
