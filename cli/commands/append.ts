/** `kv append`: creates a numbered entry. */

import { appendedOf, checkEntryPrefix } from "../../client/commands/derived-writes.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { creationOf, type ExpiryFlags, leaseOption, ttlOption } from "../input/expiry.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option } from "../input/keys.ts";
import { fileOption, readValue } from "../input/value-input.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "../receipt/write-option.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { appendedOutput } from "../terminal/result-text.ts";

interface Options extends ArgumentForm, ReceiptOption, ExpiryFlags {}

export function appendCommand(io: Io): Command {
  return new Command("append")
    .description("write a value under a new key that sorts after earlier ones")
    .bytesArgument("<prefix>", "start of the key, such as log/")
    .bytesArgument("[value]", "value, up to 1.5 MiB")
    .addOption(fileOption())
    .addOption(leaseOption())
    .addOption(ttlOption())
    .addOption(receiptOption())
    .addOption(base64Option())
    .helpText({
      notes: `Prints the new key: PREFIX and a number that the replicas choose. The numbers rise, with gaps.
VALUE is as for kv put. Without VALUE or --file the command reads stdin. In scripts, write the options first, then -- and a
quoted PREFIX and VALUE.
${RECEIPT_NOTE}`,
      json: '{"key","revision":"12","createRevision":"12","version":1}; keyBase64 for bytes that are not UTF-8',
      examples: ["kv append log/ started", "date | kv append log/", "kv append log/ started --ttl 7d"],
    })
    .action(async (prefix: string, value: string | undefined, options: Options, command: Command) => {
      const globals = globalsOf(command);
      const prefixBytes = checkEntryPrefix(argumentIn(prefix, options, "PREFIX"));
      const valueBytes = await readValue(value, io, command);
      await writeWithReceipt(io, command, {
        write: (kv) =>
          settledWrite(kv, kv.append(prefixBytes, valueBytes, creationOf(options)), (result) =>
            appendedOf(prefixBytes, result),
          ),
        report: (entry) => writeOut(io, appendedOutput(globals.output, entry)),
        done: ({ keyBytes, revision }) => ({ type: "put", key: keyBytes, revision }),
      });
    });
}
