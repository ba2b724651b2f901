/** `kv txn`: reads a transaction from stdin, as text or as JSON, and executes it. */

import { refusal } from "../../client/base/results.ts";
import type { NestedTxn, Operation } from "../../client/commands/txn-types.ts";
import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import { exactFileText, NOT_TEXT } from "../../protocol/config/file-text.ts";
import { jsonFaults } from "../../protocol/config/json-text.ts";
import type { BytesKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { LINE_BYTES_MAX, LineError } from "../input/jsonl.ts";
import { type JointOptions, proposes, submitJoint, withJointOptions } from "../proposal/joint.ts";
import { RECEIPT_NOTE, type ReceiptOption, receiptOption, writeWithReceipt } from "../receipt/write-option.ts";
import { CommandExit, EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { type Io, readAll, writeErr, writeOut } from "../terminal/io.ts";
import { txnFrom } from "../txn/parts.ts";
import { type Committed, committedText, isCutOff } from "../txn/results.ts";
import { txnFromText } from "../txn/text.ts";

const OPEN_DELETION =
  "the last line is a delete without a line end, and would delete other keys if the input was cut short; end it with a line end";

const UNREAD_DELETION =
  "nothing was changed, because a range would be cut off, and the deletion would not; use a narrower prefix, or kv export first";

const CUT_OFF =
  "the transaction was executed, but a range or count is cut off at its limits; for all keys, use kv range or kv count with";

const HELP = {
  notes: `Each line is a condition, an operation or else. If all conditions hold, the operations before else are executed, otherwise those
after it. All changes get one revision, or nothing is changed. Exit code 4 if a condition does not hold.

  if KEY missing                          or: exists
  if KEY value = VALUE                    or: != < >; < and > compare bytes, not numbers: 1000 < 200
  if KEY modRevision < 12                 or: createRevision, version
  if KEY lease = ID                       or: none
  if --prefix P count < 5                 the number of keys
  put KEY VALUE                           --ttl 10m or --lease ID; --keep-ttl, as for kv put
  append PREFIX VALUE                     --ttl 10m or --lease ID
  increment KEY [BY]                      --min N --max N; --ttl 10m or --lease ID, for a new key
  get KEY                                 --revision R
  delete KEY                              or: --prefix P
  range --prefix P                        --limit N --reverse --keys-only --revision R
  count --prefix P                        --revision R

Instead of KEY, a condition can have --prefix P: it must then hold for each key. Quote text that contains spaces: 'literally', or "as in
JSON\\n". Lines that begin with # are ignored. Input that begins with { is read as JSON, which also supports nested transactions:
{"if":[{"key":"a","target":"value","relation":"=","operand":"1"},{"key":"b","missing":true}],
 "do":[{"type":"put","key":"b","value":"1"}],"else":[{"type":"txn","if":[],"do":[]}]}
Fields that end in Base64, such as keyBase64, are for bytes that are not UTF-8.
A delete must end with a line end. Text has no other end mark, so programs should send JSON.
A range gives at most 10,000 keys and about 256 KiB, and a count stops at 100,000. The output then says so, and the exit code
is 1, although the transaction was executed. kv range and kv count have no such limit.

With --propose, a transaction can contain only conditions, puts and deletes, and is limited to 64 KiB.
A receipt shows the changes. If there are none, it shows the keys that the transaction names.
${RECEIPT_NOTE}`,
  json: '{"succeeded":true,"revision":"12","results":[…]}; each result is the JSON output of put, append, increment, get, delete or count, or {"entries":[…],"more":false} for a range',
  examples: [
    "echo 'put greeting hello' | kv txn",
    "printf 'if greeting exists\\nput greeting bye\\nelse\\nput greeting hello\\n' | kv txn -o json",
  ],
};

export function txnCommand(io: Io, end: (code: ExitCode) => void): Command {
  return withJointOptions(new Command("txn"))
    .description("execute a transaction read from standard input")
    .addOption(receiptOption())
    .helpText(HELP)
    .action(async (options: ReceiptOption & JointOptions, command: Command) => {
      const { format } = globalsAndFormat(command, ["simple", "json", "table"]);
      if (io.stdin.isTTY) writeErr(io, "kv: reading the transaction from the terminal; end it with Ctrl-D\n");
      const input = await readAll(io.stdin, LINE_BYTES_MAX);
      if (!input) throw usageError(`the transaction is longer than ${LINE_BYTES_MAX} bytes; split it`);
      const txn = readTxn(input);
      if (proposes(options)) {
        if (txn.failure.length > 0)
          throw usageError(
            "a transaction with --propose cannot have an else branch: a false condition voids the proposal",
          );
        return await submitJoint(io, command, { type: "write", if: txn.conditions, do: txn.success });
      }
      await writeWithReceipt(io, command, {
        write: (kv) => commit(kv, txn),
        async report(committed) {
          await writeOut(io, committedText(format, txn, committed));
          if (isCutOff(txn, committed)) {
            writeErr(io, `kv: ${CUT_OFF} --revision ${committed.revision}\n`);
            end(EXIT.NOT_FOUND);
          }
          if (committed.succeeded) return;
          writeErr(io, "kv: a condition of the transaction did not hold\n");
          end(EXIT.REFUSED);
        },
        done: (committed) => ({ type: "txn", txn, committed, revision: committed.revision }),
      });
    });
}

/** @throws CommandExit (usage), with the location of the error */
export function readTxn(input: Uint8Array): NestedTxn<Uint8Array> {
  const text = exactFileText(input);
  if (text === null) throw usageError(`the transaction ${NOT_TEXT}; in JSON, other bytes can be written as base64`);
  const lines = new Map<unknown, number>();
  try {
    const txn = txnFrom(text.trimStart().startsWith("{") ? jsonIn(text) : txnFromText(text, lines), lines);
    if (/^\s*delete\s/.test(text.slice(text.lastIndexOf("\n") + 1))) throw usageError(OPEN_DELETION);
    if (txn.conditions.length + txn.success.length + txn.failure.length > 0) return txn;
  } catch (error) {
    if (error instanceof LineError) throw usageError(error.message);
    throw error;
  }
  throw usageError("the transaction is empty; see kv txn --help");
}

/** @throws LineError */
function jsonIn(text: string): unknown {
  const { syntax, repeated } = jsonFaults(text);
  if (syntax !== null) throw new LineError(`not JSON: ${syntax}`);
  if (repeated !== null)
    throw new LineError(`${JSON.stringify(repeated)} is given twice in one object; remove the duplicate`);
  return JSON.parse(text);
}

/** A transaction that drains a prefix would also delete the keys that its range has no room for. @throws CommandExit */
async function refuseUnreadDeletion(kv: BytesKv, operations: NestedTxn<Uint8Array>["success"]): Promise<void> {
  const prefixOf = (operation: Operation<Uint8Array>): string => {
    const prefix = "prefix" in operation ? (operation.prefix ?? "") : "";
    return latin1(typeof prefix === "string" ? utf8(prefix) : prefix);
  };
  const deleted = operations.filter(({ type }) => type === "deleteRange").map(prefixOf);
  const isDeleted = (read: string): boolean => deleted.some((each) => each.startsWith(read) || read.startsWith(each));
  const ranges = operations.filter((operation) => operation.type === "page" && isDeleted(prefixOf(operation)));
  if (ranges.length === 0) return;
  const reading = kv.txn().do(...ranges);
  if (isCutOff(reading, await reading.commit())) throw new CommandExit(EXIT.REFUSED, UNREAD_DELETION);
}

async function commit(kv: BytesKv, { conditions, success, failure }: NestedTxn<Uint8Array>): Promise<Committed> {
  await refuseUnreadDeletion(kv, [...success, ...failure]);
  const txn = kv
    .txn()
    .if(...conditions)
    .do(...success)
    .else(...failure);
  return await settledWrite<Committed>(kv, txn.commit(), (result) => {
    if (result.type !== "txn") throw refusal(result);
    return { succeeded: result.succeeded, revision: BigInt(result.revision), results: null };
  });
}
