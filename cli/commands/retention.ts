/** `kv retention`: shows how much history the cluster keeps, and lets administrators change it. */

import { isDeepStrictEqual } from "node:util";
import { Option } from "commander";
import type { ProposedChange } from "../../admin/route/steps.ts";
import type { HistoryLimits } from "../../client/base/kv-types.ts";
import { historyText } from "../../client/base/text.ts";
import { type ClusterChoice, knownView, newestFile } from "../../client/files/known-cluster.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { HISTORY_LIMITS } from "../../protocol/base/limits.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { wholeSecondsIn } from "../input/durations.ts";
import { DEFAULT_TIMEOUT_MS, type Globals, globalsAndFormat } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { PROPOSED_JSON, type ProposeOptions, settingCommand } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { connectingKey } from "../signers/connecting.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";

const NO_CLIENT: readonly ErrorCode[] = ["KEY_FILE_UNREADABLE", "KEY_FILE_INVALID", "REFUSED", "NOT_PERMITTED"];

export function retentionCommand(io: Io): Command {
  return new Command("retention")
    .description("show or set how much history the cluster retains")
    .helpText({
      notes: "The history records every change to every key. kv history, kv watch and --revision read it.",
      examples: ["kv retention show", "kv retention set --seconds 86400 --changes 5000000 --bytes 4294967296"],
    })
    .addCommand(showCommand(io))
    .addCommand(setCommand(io));
}

function showCommand(io: Io): Command {
  return new Command("show")
    .description("show which revisions are readable, and the retention limits")
    .helpText({
      notes: "kv status shows how many changes the history currently holds, and their size.",
      json: '{"oldest":"12","revision":"40","seconds":3600,"changes":1000000,"bytes":1073741824}',
      examples: ["kv retention show", "kv retention show -o json"],
    })
    .action(async (_options: object, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { oldest, revision, ...limits } = await withKv(globals, io, (kv) => kv.historyState());
      const json = { oldest: String(oldest), revision: String(revision), ...limits };
      const text = `revisions ${oldest} to ${revision} can be read\n${historyText(limits)}\n`;
      await writeOut(io, format === "json" ? `${JSON.stringify(json)}\n` : text);
    });
}

interface SetOptions extends Partial<HistoryLimits>, ProposeOptions {}

const limitOption = (name: "changes" | "bytes", text: string): Option =>
  new Option(`--${name} <n>`, `${text}, at least ${HISTORY_LIMITS[name].min}`).argParser(
    integerIn(HISTORY_LIMITS[name]),
  );

function setCommand(io: Io): Command {
  const age = { min: `${HISTORY_LIMITS.seconds.min}s`, max: `${HISTORY_LIMITS.seconds.max}s` };
  return settingCommand("set")
    .description("set how much history the cluster retains (needs an administrator key)")
    .option("--seconds <duration>", `maximum age of a change, such as 7d; at least ${age.min}`, wholeSecondsIn(age))
    .addOption(limitOption("changes", "maximum number of changes"))
    .addOption(limitOption("bytes", "maximum total size of all changes"))
    .helpText({
      notes:
        "Limits that you omit are unchanged. The cluster deletes its oldest changes as soon as the history exceeds a limit, so lowering\n" +
        "a limit can permanently delete history. The newest value of each key is always kept. A change takes about 30 bytes of memory\n" +
        "on each replica, and disk space for its key and value.",
      json: `{"seconds":86400,"changes":5000000,"bytes":4294967296}; ${PROPOSED_JSON}`,
      examples: [
        "kv retention set --seconds 1d",
        "kv retention set --seconds 86400 --changes 5000000 --bytes 4294967296",
      ],
    })
    .action(async (options: SetOptions, command: Command) => {
      const { adminKey, seconds, changes, bytes } = options;
      const named = Object.fromEntries(
        Object.entries({ seconds, changes, bytes }).filter(([, limit]) => limit !== undefined),
      );
      if (Object.keys(named).length === 0) throw usageError("specify a limit: --seconds, --changes or --bytes");
      const invocation = invocationOf(io, command);
      const { globals, cluster } = invocation;
      const all = seconds && changes && bytes ? { seconds, changes, bytes } : null;
      let limits = all as HistoryLimits;
      const reread = async (): Promise<ProposedChange> => {
        limits = { ...(await limitsInForce(globals, io, { cluster, adminKey })), ...named };
        return { type: "limitHistory", limits };
      };
      await submitChange(invocation, {
        change: all ? { type: "limitHistory", limits } : reread,
        rereads: !all,
        manner: "quiet",
        outcome: () => ({ json: limits, text: historyText(limits) }),
      });
    });
}

/** Reads the current limits. Without a client key, uses a quorum's matching status reports. */
async function limitsInForce(
  globals: Globals,
  io: Io,
  { cluster, adminKey }: { cluster: ClusterChoice; adminKey: SetOptions["adminKey"] },
): Promise<HistoryLimits> {
  try {
    const { seconds, changes, bytes } = await withKv(globals, io, (kv) => kv.historyState());
    return { seconds, changes, bytes };
  } catch (error) {
    if (!(error instanceof QuorateError && NO_CLIENT.includes(error.code))) throw error;
  }
  const { askerOf } = await import("../../admin/members/admin-port.ts");
  const { askReplicas } = await import("../../admin/members/replica-status.ts");
  const caller = { globals, io, cluster };
  const asker = askerOf(cluster.file.clusterId, await connectingKey(caller, await administratorsOf(caller, adminKey)));
  const answers = await askReplicas(await newestFile(cluster), globals.timeout ?? DEFAULT_TIMEOUT_MS, asker);
  const said = answers.flatMap(({ status }) => status?.history?.most ?? []);
  const { quorum } = await knownView(cluster);
  const agreed = said.find((one) => said.filter((other) => isDeepStrictEqual(one, other)).length >= quorum);
  if (agreed) return agreed;
  throw usageError("too few replicas report the current limits; specify all three, or a client's key with --identity");
}
