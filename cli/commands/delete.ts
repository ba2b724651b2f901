/** `kv delete`. It exits with code 1 if the key does not exist. A prefix without keys is no failure. */

import { bytes } from "../../client/base/codecs.ts";
import type { DeletedRange } from "../../client/base/kv-types.ts";
import { deletedOf } from "../../client/base/results.ts";
import { Commands } from "../../client/commands/commands.ts";
import * as ranges from "../../client/commands/ranges.ts";
import { Scope } from "../../client/commands/scope.ts";
import { compare, op } from "../../client/kv/operations.ts";
import type { BytesKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { globalsOf } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option, keyArgument, prefixToDelete } from "../input/keys.ts";
import { parseRevision } from "../input/numbers.ts";
import { type JointOptions, proposes, submitJoint, withJointOptions } from "../proposal/joint.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "../receipt/write-option.ts";
import { EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { progressOn } from "../terminal/progress.ts";
import { deletedRangeText, deletedText } from "../terminal/result-text.ts";
import { printable } from "../terminal/text.ts";

interface DeleteOptions extends JointOptions, ArgumentForm, ReceiptOption {
  readonly ifRevision?: bigint;
  readonly prefix?: string;
}

export function deleteCommand(io: Io, end: (code: ExitCode) => void): Command {
  return withJointOptions(new Command("delete"))
    .description("delete a key")
    .bytesArgument("[key]", "key, 1 to 4096 bytes")
    .option("--if-revision <revision>", "delete only if the key is at this revision", parseRevision)
    .bytesOption("--prefix <prefix>", "delete all keys with this prefix instead of a single key")
    .addOption(receiptOption())
    .addOption(base64Option())
    .helpText({
      notes: `Exit code 1 if the key does not exist; a receipt then proves that. For a prefix, it is 0 even if no key was deleted.\n${RECEIPT_NOTE}`,
      json: '{"key","deleted":true,"revision":"16"}, for a prefix {"deleted":3,"revision":"16"}; keyBase64 for bytes that are not UTF-8',
      examples: ["kv delete greeting", "kv delete lock --if-revision 12", "kv delete --prefix session/"],
    })
    .action(async (key: string | undefined, options: DeleteOptions, command: Command) => {
      const globals = globalsOf(command);
      if (options.prefix !== undefined) return await deletePrefix(io, command, key);
      if (key === undefined) {
        return command.error("error: missing required argument 'key'", { code: "commander.missingArgument" });
      }
      const keyBytes = keyArgument(key, options);
      if (proposes(options)) {
        const conditions =
          options.ifRevision === undefined ? [] : [compare(keyBytes).modRevision("=", options.ifRevision)];
        return await submitJoint(io, command, { type: "write", if: conditions, do: [op.delete(keyBytes)] });
      }
      const condition = options.ifRevision === undefined ? {} : { ifRevision: options.ifRevision };
      await writeWithReceipt(io, command, {
        write: (kv) => settledWrite(kv, kv.delete(keyBytes, condition), deletedOf),
        async report(outcome) {
          await writeOut(io, deletedText(globals.output, { key: keyBytes, ...outcome }));
          if (outcome.deleted) return;
          writeErr(io, `kv: not found: ${printable(keyBytes)}\n`);
          end(EXIT.NOT_FOUND);
        },
        done: ({ revision, deleted }) => ({ type: "delete", keys: keyBytes, revision, deleted: Number(deleted) }),
      });
    });
}

async function deletePrefix(io: Io, command: Command, key: string | undefined): Promise<void> {
  const options = command.opts<DeleteOptions>();
  const globals = globalsOf(command);
  if (key !== undefined || options.ifRevision !== undefined) {
    throw usageError("--prefix cannot be used together with KEY or --if-revision");
  }
  const prefix = prefixToDelete(argumentIn(options.prefix ?? "", options, "--prefix"));
  if (proposes(options)) return await submitJoint(io, command, { type: "write", do: [op.deleteRange({ prefix })] });
  await writeWithReceipt(io, command, {
    write: (kv) => deleteWithProgress(io, kv, prefix),
    report: (outcome) => writeOut(io, deletedRangeText(globals.output, outcome)),
    done: ({ revision, deleted }) => ({ type: "delete", keys: { prefix }, revision, deleted }),
  });
}

/** `Kv.deletePrefix` with a progress line. */
async function deleteWithProgress(io: Io, kv: BytesKv, prefix: Uint8Array): Promise<DeletedRange> {
  const commands = new Commands(kv.service);
  const progress = progressOn(io, { label: "deleted", unit: "keys" });
  const show = (count: number): void => progress.update(() => ({ count, share: null }));
  return await ranges.deletePrefix(commands, new Scope(bytes), prefix, {}, show).finally(progress.end);
}
