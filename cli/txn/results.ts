/** The output of `kv txn`. In JSON, each operation's result looks like the output of the command of the same name. */

import type {
  Appended,
  Deleted,
  DeletedRange,
  Entry,
  Key,
  KeyEntry,
  Page,
  Written,
} from "../../client/base/kv-types.ts";
import type { Counted, NestedTxn, Operation } from "../../client/commands/txn-types.ts";
import { utf8 } from "../../protocol/base/bytes.ts";
import {
  appendedOutput,
  deletedRangeText,
  deletedText,
  entryJson,
  incrementedText,
  type ShownEntry,
  shownEntry,
  writtenText,
} from "../terminal/result-text.ts";
import { printable, tableText } from "../terminal/text.ts";

type Value = Uint8Array;

export type OperationResult =
  | Written
  | Appended
  | bigint
  | Entry<Value>
  | null
  | Deleted
  | Page<KeyEntry | Entry<Value>>
  | Counted
  | DeletedRange
  | Committed;

export interface Committed {
  readonly succeeded: boolean;
  readonly revision: bigint;
  /** Null if the transaction was executed, but its results are not known. */
  readonly results: readonly OperationResult[] | null;
}

export function isAppended(result: OperationResult | undefined): result is Appended {
  return typeof result === "object" && result !== null && "keyBytes" in result && "revision" in result;
}

type Pair = readonly [Operation<Value>, OperationResult];

function pairs({ success, failure }: NestedTxn<Value>, { succeeded, results }: Committed): Pair[] {
  const operations = succeeded ? success : failure;
  return (results ?? []).map((result, index) => [operations[index] as Operation<Value>, result]);
}

/** Whether a range has less than was asked for, or a count has stopped early. */
export function isCutOff(txn: NestedTxn<Value>, committed: Committed): boolean {
  return pairs(txn, committed).some(([operation, result]) => {
    if (result === null || typeof result === "bigint") return false;
    if ("succeeded" in result) return isCutOff(operation as NestedTxn<Value>, result);
    if ("count" in result) return result.more;
    if (!("entries" in result) || result.continuation === null) return false;
    return !("limit" in operation) || result.entries.length !== operation.limit;
  });
}

export function committedText(
  format: "simple" | "json" | "table",
  txn: NestedTxn<Value>,
  committed: Committed,
): string {
  if (format === "json") return `${committedJson(txn, committed)}\n`;
  const rows = rowsOf(txn, committed);
  if (format === "table") return tableText(["OPERATION", "KEY", "REVISION", "VALUE"], rows);
  const [, ...others] = rows.map((row) => row.join("\t"));
  return `${[`${outcomeOf(committed)} revision ${committed.revision}`, ...others].join("\n")}\n`;
}

const outcomeOf = ({ succeeded }: Committed): string => (succeeded ? "succeeded" : "not succeeded");
const keyIn = (operation: Operation<Value>): Uint8Array => {
  const key: Key = "key" in operation ? operation.key : "";
  return typeof key === "string" ? utf8(key) : key;
};

function committedJson(txn: NestedTxn<Value>, committed: Committed): string {
  const { succeeded, revision, results } = committed;
  const shownResults =
    results === null
      ? "null"
      : `[${pairs(txn, committed)
          .map((pair) => resultJson(pair, revision))
          .join(",")}]`;
  return `{"succeeded":${succeeded},"revision":"${revision}","results":${shownResults}}`;
}

/** `at` is the revision of the transaction. */
function resultJson([operation, result]: Pair, at: bigint): string {
  if (result === null) return "null";
  if (typeof result === "bigint")
    return incrementedText("json", { key: keyIn(operation), value: result, revision: at }).trimEnd();
  if (isAppended(result)) return String(appendedOutput("json", result)).trimEnd();
  if ("succeeded" in result) return committedJson(operation as NestedTxn<Value>, result);
  if ("entries" in result) {
    const entries = result.entries.map((entry) => entryJson(shownEntry(entry)));
    return `{"entries":[${entries.join(",")}],"more":${result.continuation !== null}}`;
  }
  if ("count" in result) return JSON.stringify({ count: result.count, more: result.more });
  if ("keyBytes" in result) return entryJson(shownEntry(result));
  const key = keyIn(operation);
  if (!("deleted" in result)) return writtenText("json", { key, ...result }).trimEnd();
  const { deleted, revision } = result;
  const text =
    typeof deleted === "number"
      ? deletedRangeText("json", { deleted, revision })
      : deletedText("json", { key, deleted, revision });
  return text.trimEnd();
}

/** The first row is the transaction itself. */
function rowsOf(txn: NestedTxn<Value>, committed: Committed): string[][] {
  const own = ["txn", "", String(committed.revision), outcomeOf(committed)];
  return [own, ...pairs(txn, committed).flatMap((pair) => resultRows(pair, committed.revision))];
}

function resultRows([operation, result]: Pair, at: bigint): string[][] {
  const { type } = operation;
  const key = printable(keyIn(operation));
  if (result === null) return [[type, key, "", "not found"]];
  if (typeof result === "bigint") return [[type, key, String(at), String(result)]];
  if (isAppended(result)) return [[type, printable(result.keyBytes), String(result.revision)]];
  if ("succeeded" in result) return rowsOf(operation as NestedTxn<Value>, result);
  if ("entries" in result) {
    const rows = result.entries.map((entry) => entryRow("range", shownEntry(entry)));
    return result.continuation === null ? rows : [...rows, ["range", "", "", "there are more entries"]];
  }
  if ("count" in result) return [[type, "", "", `${result.count}${result.more ? " or more" : ""}`]];
  if ("keyBytes" in result) return [entryRow(type, shownEntry(result))];
  const revision = String(result.revision);
  if (!("deleted" in result)) return [[type, key, revision]];
  const { deleted } = result;
  if (typeof deleted === "number") return [["delete", "", revision, `${deleted} deleted`]];
  return [deleted ? [type, key, revision] : [type, key, "", "not found"]];
}

function entryRow(type: string, { key, modRevision, value }: ShownEntry): string[] {
  return [type, printable(key), String(modRevision), ...(value === null ? [] : [printable(value)])];
}
