/** `kv client encryption`: sets whether clients must encrypt their connections. */

import { Argument, type Command } from "commander";
import { encryptionText } from "../../client/base/text.ts";
import { type ClusterChoice, knownAddresses } from "../../client/files/known-cluster.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import { askerFor } from "../cluster/asker.ts";
import { followViews } from "../cluster/follow.ts";
import { networkOf } from "../cluster/session.ts";
import { type Globals, helpTail } from "../input/globals.ts";
import { invocationOf } from "../proposal/connection.ts";
import { PROPOSED_JSON, type ProposeOptions, settingCommand } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { statusesOf } from "../view/levels.ts";
import { plainClientsAmong, plainClientsText } from "../view/plain-clients.ts";

export function encryptionCommand(io: Io): Command {
  return settingCommand("encryption")
    .description("set whether clients must encrypt their connections")
    .addArgument(new Argument("<rule>", "required or optional").choices(["required", "optional"]))
    .addHelpText(
      "after",
      helpTail({
        notes:
          "Only clients of the first release (level 0) cannot encrypt. If encryption is required, the cluster rejects these clients and\n" +
          "closes their connections. The command first lists the affected clients. The setting applies until administrators change it.\n" +
          "The command needs level 3 (kv view upgrade). At level 3 and above, connections between replicas are always encrypted.",
        json: `{"encryption":"required"}; ${PROPOSED_JSON}`,
        examples: ["kv client encryption required", "kv client encryption optional"],
      }),
    )
    .action(async (rule: "required" | "optional", options: ProposeOptions, command: Command) => {
      const invocation = invocationOf(io, command);
      const { globals, cluster } = invocation;
      const required = rule === "required";
      if (required) writeErr(io, await concerned(io, globals, cluster));
      await submitChange(invocation, options, {
        kind: "setting",
        change: () => ({ type: "requireEncryption", required }),
        question: required && options.signOnly === undefined ? encryptionText(required) : null,
        outcome: { json: { encryption: rule }, text: encryptionText(required) },
      });
    });
}

async function concerned(io: Io, globals: Globals, cluster: ClusterChoice): Promise<string> {
  await followViews(globals, io, cluster);
  const view = reachedView(await knownAddresses(cluster));
  const statuses = await statusesOf(await networkOf(io, await askerFor(globals, cluster)), view, globals.timeout);
  const silent = view.members.filter(({ id }) => !statuses.some(({ replica }) => replica === id));
  const notes = silent.map(({ id }) => `note: replica ${id} does not report which clients connect to it\n`).join("");
  const plain = plainClientsText(plainClientsAmong(view, statuses));
  return notes + (plain || (silent.length > 0 ? "" : "no client connected without encryption\n"));
}
