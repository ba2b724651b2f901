/** `kv increment`: adds to a counter. */

import { Argument } from "commander";
import { readResult, requireResult } from "../../client/base/results.ts";
import { incrementedOf } from "../../client/commands/derived-writes.ts";
import type { IncrementOperation } from "../../client/commands/txn-types.ts";
import { op } from "../../client/kv/operations.ts";
import { EMPTY } from "../../protocol/base/bytes.ts";
import type { BytesKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { creationOf, type ExpiryFlags, leaseOption, ttlOption } from "../input/expiry.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, base64Option, keyArgument } from "../input/keys.ts";
import { parseAmount } from "../input/numbers.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "../receipt/write-option.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { incrementedText } from "../terminal/result-text.ts";

interface Options extends ArgumentForm, ReceiptOption, ExpiryFlags {
  readonly min?: bigint;
  readonly max?: bigint;
}

export function incrementCommand(io: Io): Command {
  return new Command("increment")
    .description("add to a counter, and print its new value")
    .bytesArgument("<key>", "key, 1 to 4096 bytes")
    .addArgument(new Argument("[by]", "integer to add, which may be negative (default: 1)").argParser(parseAmount))
    .option("--min <integer>", "change nothing if the new value would be lower", parseAmount)
    .option("--max <integer>", "change nothing if the new value would be higher", parseAmount)
    .addOption(leaseOption())
    .addOption(ttlOption())
    .addOption(receiptOption())
    .addOption(base64Option())
    .helpText({
      notes: `A counter is a signed 64-bit integer as decimal text, and a missing key counts as 0. A key that exists keeps its TTL or
lease, so --ttl and --lease apply only to a new one. Exit code 4 if the new value would be out of range (OUT_OF_RANGE), or the
key holds something else (NOT_AN_INTEGER).
${RECEIPT_NOTE}`,
      json: '{"key","value":"5","revision":"12"}; keyBase64 for bytes that are not UTF-8',
      examples: [
        "kv increment visits",
        "kv increment stock/lamp -2 --min 0",
        "kv increment calls/ada --max 100 --ttl 1m",
      ],
    })
    .action(async (text: string, by: bigint | undefined, options: Options, command: Command) => {
      const globals = globalsOf(command);
      const key = keyArgument(text, options);
      const { min, max } = options;
      if (min !== undefined && max !== undefined && min > max) throw usageError("--min is above --max");
      const bounds = { ...(min !== undefined && { min }), ...(max !== undefined && { max }) };
      const operation = op.increment(key, by ?? 1, { ...bounds, ...creationOf(options) });
      await writeWithReceipt(io, command, {
        write: (kv) => increment(kv, operation),
        report: (counter) => writeOut(io, incrementedText(globals.output, { key, ...counter })),
        done: ({ revision }) => ({ type: "put", key, revision }),
      });
    });
}

/** In a transaction, because `Kv.increment` does not return the revision. */
async function increment(kv: BytesKv, operation: IncrementOperation): Promise<{ value: bigint; revision: bigint }> {
  const committed = kv.txn().do(operation).commit();
  const counter = committed.then(({ results, revision }) => ({ value: results[0] as bigint, revision }));
  return await settledWrite(kv, counter, (result) => {
    const { results, revision } = requireResult("txn", result);
    return { value: incrementedOf(readResult(results[0] ?? EMPTY)), revision: BigInt(revision) };
  });
}
