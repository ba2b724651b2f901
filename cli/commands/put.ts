/** `kv put` and `kv cas`: two ways to write one key. */

import { Option } from "commander";
import { casResultOf, writtenOf } from "../../client/base/results.ts";
import { compare, op } from "../../client/kv/operations.ts";
import { putResultOf } from "../../client/leases/expiring-writes.ts";
import { withKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { EXPIRY_NOTE, type ExpiryFlags, expiryOf, keepTtlOption, leaseOption, ttlOption } from "../input/expiry.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, base64Option, keyArgument } from "../input/keys.ts";
import { parseExpectation, parseRevision } from "../input/numbers.ts";
import { fileOption, readValue } from "../input/value-input.ts";
import { type JointOptions, proposes, submitJoint, withJointOptions } from "../proposal/joint.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "../receipt/write-option.ts";
import { EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { swappedText, writtenText } from "../terminal/result-text.ts";

const VALUE_NOTE =
  "VALUE is text. Without VALUE or --file the command reads stdin, as in date | kv put now, unless stdin is a file that a\n" +
  "shell loop is reading. An empty pipe or stdin is refused; '' or an empty file in --file stores an empty value. In scripts,\n" +
  "write the options first, then -- and a quoted KEY and VALUE. Without --, a VALUE such as -x or --word is taken for an\n" +
  "option, and @NAME is refused if the file NAME exists.";

export interface PutOptions extends ArgumentForm, ReceiptOption, JointOptions, ExpiryFlags {
  readonly ifRevision?: bigint;
  readonly ifAbsent?: true;
}

/** @throws CommandExit (usage) if both conditions are given */
export function putConditions(options: PutOptions): { ifRevision?: bigint; ifAbsent?: true } {
  if (options.ifRevision !== undefined && options.ifAbsent) {
    throw usageError("--if-revision and --if-absent cannot be used together");
  }
  if (options.ifRevision !== undefined) return { ifRevision: options.ifRevision };
  return options.ifAbsent ? { ifAbsent: true } : {};
}

export function putCommand(io: Io): Command {
  return withJointOptions(new Command("put"))
    .description("write a value")
    .bytesArgument("<key>", "key, 1 to 4096 bytes")
    .bytesArgument("[value]", "value, up to 1.5 MiB")
    .addOption(fileOption())
    .option("--if-revision <revision>", "write only if the key is at this revision", parseRevision)
    .option("--if-absent", "write only if the key does not exist")
    .addOption(leaseOption())
    .addOption(ttlOption())
    .addOption(keepTtlOption())
    .addOption(receiptOption())
    .addOption(base64Option())
    .helpText({
      notes: `${VALUE_NOTE}\n${EXPIRY_NOTE}\n${RECEIPT_NOTE}`,
      json: '{"key","revision":"12","createRevision":"12","version":1}; keyBase64 for bytes that are not UTF-8',
      common: ["--if-revision"],
      examples: [
        "kv put greeting hello",
        "kv put session/7 ada --ttl 3600",
        "kv put readme --file README.md --if-absent",
        "date | kv put now",
        'kv put -- "$key" "$value"',
        "kv put session/7 grace --keep-ttl",
        "kv put worker/7 ready --lease 00000000075bcd15",
        "kv put greeting hello --receipt greeting.receipt",
        "kv put config/fee 3 --propose",
      ],
    })
    .action(async (key: string, value: string | undefined, options: PutOptions, command: Command) => {
      const globals = globalsOf(command);
      const settings = { ...putConditions(options), ...expiryOf(options) };
      const keyBytes = keyArgument(key, options);
      const valueBytes = await readValue(value, io, command);
      if (proposes(options)) {
        if (options.ttl !== undefined) throw usageError("a proposal cannot write a key with --ttl");
        if (options.keepTtl) throw usageError("a proposal cannot write a key with --keep-ttl");
        const expected = settings.ifAbsent ? 0n : settings.ifRevision;
        const conditions = expected === undefined ? [] : [compare(keyBytes).modRevision("=", expected)];
        return await submitJoint(io, command, {
          type: "write",
          if: conditions,
          do: [op.put(keyBytes, valueBytes, expiryOf(options))],
        });
      }
      await writeWithReceipt(io, command, {
        write: (kv) =>
          settledWrite(kv, kv.put(keyBytes, valueBytes, settings), (result) => writtenOf(putResultOf(result))),
        report: (written) => writeOut(io, writtenText(globals.output, { key: keyBytes, ...written })),
        done: ({ revision }) => ({ type: "put", key: keyBytes, revision }),
      });
    });
}

interface CasOptions extends ArgumentForm, ExpiryFlags {
  readonly expect: bigint | "absent";
}

export function casCommand(io: Io, end: (code: ExitCode) => void): Command {
  return new Command("cas")
    .description("compare and swap: write only if the key is at the expected revision")
    .bytesArgument("<key>", "key, 1 to 4096 bytes")
    .bytesArgument("[value]", "value, up to 1.5 MiB")
    .addOption(fileOption())
    .addOption(
      new Option("--expect <revision>", "expected revision of the key, or 0 or 'absent' if the key must not exist")
        .argParser(parseExpectation)
        .makeOptionMandatory(),
    )
    .addOption(leaseOption())
    .addOption(ttlOption())
    .addOption(keepTtlOption())
    .addOption(base64Option())
    .helpText({
      notes: `${VALUE_NOTE}\n${EXPIRY_NOTE}\nIf the key is at a different revision, the command prints that revision (0 for a missing key) and exits with code 4.`,
      json: '{"key","swapped":true,"revision":"12"}; keyBase64 for bytes that are not UTF-8',
      examples: ["kv cas lock --expect absent held-by-me", "kv cas lock --expect 12 held-by-you -o json"],
    })
    .action(async (key: string, value: string | undefined, options: CasOptions, command: Command) => {
      const globals = globalsOf(command);
      const keyBytes = keyArgument(key, options);
      const valueBytes = await readValue(value, io, command);
      const swap = { expect: options.expect, value: valueBytes, ...expiryOf(options) };
      const outcome = await withKv(globals, io, (kv) => settledWrite(kv, kv.cas(keyBytes, swap), casResultOf));
      await writeOut(io, swappedText(globals.output, { key: keyBytes, ...outcome }));
      if (outcome.swapped) return;
      const now = outcome.revision === 0n ? "is absent" : `is at revision ${outcome.revision}`;
      writeErr(io, `kv: not swapped: the key ${now}, expected ${options.expect}\n`);
      end(EXIT.REFUSED);
    });
}
