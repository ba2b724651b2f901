/** `kv leader`: moves the leader to another replica. */

import { Command } from "../input/command.ts";
import { integerIn } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { PROPOSED_JSON, settingCommand } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import type { Io } from "../terminal/io.ts";

export function leaderCommand(io: Io): Command {
  return new Command("leader")
    .description("move the leader to another replica (needs an administrator key)")
    .helpText({
      notes: "kv status shows the current leader, and which replica would give the lowest latency as leader.",
      examples: ["kv leader move 1"],
    })
    .addCommand(moveCommand(io));
}

function moveCommand(io: Io): Command {
  return settingCommand("move")
    .description("transfer leadership to another replica without losing requests")
    .argument("<id>", "id of the new leader", integerIn({ min: 0, max: 65_535 }))
    .helpText({
      notes:
        "The command exits once the replica has become the leader. It remains the leader until it fails or stops, or the membership\n" +
        "changes. If it is down or far behind, the current leader stays and the exit code is 3. A move needs as many administrator\n" +
        "signatures as any other change, so parties use --propose. The command is rejected in\n" +
        "clusters with leader rotation.",
      json: `{"leader":1,"previous":0 or null}; ${PROPOSED_JSON}`,
      examples: ["kv leader move 1", "kv leader move 0 -o json"],
    })
    .action(async (replica: number, _options: object, command: Command) => {
      await submitChange(invocationOf(io, command), {
        change: { type: "moveLeader", replica },
        manner: "quiet",
        async outcome({ leader: previous }, route) {
          const { awaitLeader } = await import("../../admin/route/leader-move.ts");
          await route.call({}, (wait) => awaitLeader(route, replica, wait));
          const before = previous === replica ? " already" : previous === null ? "" : ` instead of replica ${previous}`;
          return { json: { leader: replica, previous }, text: `replica ${replica} leads${before}` };
        },
      });
    });
}
