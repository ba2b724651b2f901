/** `kv offer`: offers an owned key to another party. */

import { bytesField } from "../../protocol/base/bytes.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { type ArgumentForm, base64Option, keyArgument } from "../input/keys.ts";
import { invocationOf } from "../proposal/connection.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";

export function offerCommand(io: Io): Command {
  return new Command("offer")
    .description("offer to transfer ownership of a key to another party")
    .bytesArgument("<key>", "a key that your party owns, or the name of such a folder")
    .argument("[party]", "the recipient, which becomes the owner when it next puts the key", (name) =>
      name.toLowerCase(),
    )
    .option("--cancel", "cancel the offer; allowed for the key's owner and both parties to the offer")
    .addOption(base64Option())
    .helpText({
      notes:
        "Any change to the key voids the offer. The offer is stored as .quorate/offer/KEY and counts toward your quota until deleted.",
      json: '{"key","party" or null,"revision":"12"}; keyBase64 for bytes that are not UTF-8',
      examples: ["kv offer names/elm bob", "kv offer names/elm --cancel"],
    })
    .action(
      async (text: string, party: string | undefined, options: ArgumentForm & { cancel?: true }, command: Command) => {
        const { globals, format } = invocationOf(io, command);
        if ((party === undefined) !== (options.cancel === true)) throw usageError("specify either a party or --cancel");
        const key = keyArgument(text, options);
        const done = await withKv(
          globals,
          io,
          async (kv) => await (party === undefined ? kv.cancelOffer(key) : kv.offer(key, party)),
        );
        if ("deleted" in done && !done.deleted) throw new CommandExit(EXIT.NOT_FOUND, `${printable(key)} has no offer`);
        const json = { ...bytesField("key", key), party: party ?? null, revision: `${done.revision}` };
        const said = party
          ? `offered to ${party}, which becomes the owner when it next puts the key`
          : "the offer was cancelled";
        await writeOut(io, `${format === "json" ? JSON.stringify(json) : said}\n`);
      },
    );
}
