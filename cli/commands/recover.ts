/**
 * `kv recover`: moves a replica's possibly damaged data aside, on its own machine, so that it fetches everything from
 * the others. Until then it does not vote, and counts as one of the f faulty replicas.
 */

import { Option } from "commander";
import { Command } from "../input/command.ts";
import { globalsOf } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import type { RecoverOptions } from "../local/recover-replica.ts";
import type { Io } from "../terminal/io.ts";

export function recoverCommand(io: Io): Command {
  return new Command("recover")
    .description("move a stopped replica's data aside, so that it recovers from the other replicas")
    .addOption(
      new Option("--replica <id>", "id of the replica; its data must be on this machine")
        .argParser(integerIn({ min: 0, max: 65_535 }))
        .makeOptionMandatory(),
    )
    .option(
      "--config <file>",
      "the replica's node.yaml (default: none if QUORATE_ variables configure the replica, else the one next to the cluster file)",
    )
    .option("--yes", "do not ask for confirmation")
    .option(
      "--force",
      "continue even if the others are split or not known to form a quorum, or the data is another cluster's",
    )
    .option("--wait", "wait until the replica has been restarted and is voting again")
    .helpText({
      notes:
        "Stop the replica first. The command moves its journal, state and staging to aside/recover-N in its data directory, and deletes\n" +
        "nothing. At its next start, kv-server fetches the state and the log from the other replicas and verifies them. Recover only\n" +
        "one replica at a time: until it votes again, it counts as one of the f faulty ones. The command first checks that the other\n" +
        "replicas form a quorum. If they do not, do not respond, or are split, it changes nothing and exits with 3.\n" +
        "--wait has no time limit unless --timeout is given (then exit code 3).",
      json: '{"replica":3,"dataDir","aside":"…/aside/recover-1","moved":["journal","state"]}',
      examples: [
        "kv recover --replica 3",
        "kv recover --replica 3 --yes --wait --timeout 1h",
        "kv recover --replica 3 --config /etc/quorate/node.yaml",
      ],
    })
    .action(async (options: RecoverOptions, command: Command) => {
      const { recoverReplica } = await import("../local/recover-replica.ts");
      await recoverReplica(io, globalsOf(command), options);
    });
}
