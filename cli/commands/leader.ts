/** `kv leader`: chooses the replica that leads. */

import { Argument, Command } from "commander";
import { helpTail } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { handedOn } from "../proposal/handing-on.ts";
import { PROPOSED_JSON, type ProposeOptions, withPropose } from "../proposal/options.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION, administered, SIGN_ONLY_OPTION } from "../view/administrators.ts";

export function leaderCommand(io: Io): Command {
  return new Command("leader")
    .description("choose the replica that leads, with an administrator's key")
    .addHelpText(
      "after",
      helpTail({
        notes: "kv status shows which replica leads, and which would be quickest.",
        examples: ["kv leader move 1"],
      }),
    )
    .addCommand(moveCommand(io));
}

function moveCommand(io: Io): Command {
  return withPropose(new Command("move"))
    .description("make another replica the leader, without losing a request")
    .option(...ADMIN_KEY_OPTION)
    .option(...SIGN_ONLY_OPTION)
    .addArgument(new Argument("<id>", "the replica that shall lead").argParser(integerIn({ min: 0, max: 65_535 })))
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The command ends when the replica leads. It leads until it fails or stops, or the members change. If it is down or far\n" +
          "behind, the present leader stays, and the exit code is 3. As many administrators must sign as for any other change, so parties\n" +
          "use --propose. The command needs level 6 (kv view upgrade), and is refused where leaders take turns.",
        json: `{"leader":1,"previous":0 or null}; ${PROPOSED_JSON}`,
        examples: ["kv leader move 1", "kv leader move 0 -o json"],
      }),
    )
    .action(async (replica: number, options: ProposeOptions, command: Command) => {
      const invocation = invocationOf(io, command);
      if (await handedOn(invocation, options, () => ({ type: "moveLeader", replica }))) return;
      const { leader, previous } = await administered({ ...invocation, adminKey: options.adminKey }, (administration) =>
        administration.moveLeader(replica),
      );
      const before = previous === leader ? " already" : previous === null ? "" : ` instead of replica ${previous}`;
      const text = `replica ${leader} leads${before}`;
      await writeOut(io, `${invocation.format === "json" ? JSON.stringify({ leader, previous }) : text}\n`);
    });
}
