/**
 * The *marks* of an export, and what a file of JSON lines says about its *extent*: the keys of which it has all
 * (decision 107).
 *
 * The first record of an export has `"version":{"exportOf":PREFIX}`, and the last has
 * `"version":{"exportedKeys":COUNT,"keysSum":SUM}`. A dump has them in lines of the type `mark`, because its records
 * use that field. SUM adds up hashes of the prefix and of each key, so the order of the lines does not matter, and
 * exports may be concatenated. A file that lacks no records, but has other keys, is *edited*, and counts as one without
 * marks.
 */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { canonicalPrefixes, covers, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { type Fields, type KeyValue, LineError, part, recordLine } from "../input/jsonl.ts";
import { addSums, hashOf, Marks } from "../input/marks.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { printable } from "../terminal/text.ts";

const overlap = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a);

/** If `records` throws, no line has the closing mark. */
export async function* markedLines(records: AsyncIterable<KeyValue>, prefix: Uint8Array): AsyncGenerator<string> {
  const marks = new Marks(prefix);
  let mark: object | undefined = marks.opening;
  let held: KeyValue | null = null;
  for await (const record of records) {
    if (held) {
      yield recordLine(held, mark);
      mark = undefined;
    }
    held = record;
    marks.add(record.key);
  }
  const version = { ...mark, ...marks.closing };
  // Without a line, an export of no keys would look like the output of a failed command.
  yield held ? recordLine(held, version) : JSON.stringify({ type: "mark", version });
}

/** Prefixes are latin1 strings. */
export class Extent {
  readonly #prefixes: string[] = [];
  readonly #folders: string[] = [];
  #ends = 0;
  #exported = 0;
  #records = 0;
  #statedSum = 0;
  #sum = 0;
  #hasChanges = false;
  /** The latest closing mark that came before its opening mark, and the totals up to it. */
  #earlyEnd: { exportedKeys: number; keysSum: number; records: number; sum: number } | null = null;
  #isSpliced = false;

  /** @throws LineError if the line has a damaged mark */
  add(fields: Fields): void {
    const { type = "key", version } = fields;
    if (type === "folder" && (fields.key ?? fields.keyBase64)) this.#folders.push(latin1(part(fields, "key")));
    if (type === "put" || type === "delete") this.#hasChanges = true;
    if (type !== "key" && type !== "mark") return;
    if (typeof version !== "object" || version === null) return;
    const mark = version as Fields;
    if ("exportOf" in mark || "exportOfBase64" in mark) {
      const prefix = part(mark, "exportOf");
      this.#sum = addSums(this.#sum, hashOf("prefix", prefix));
      if (this.#prefixes.length < this.#ends)
        this.#isSpliced ||= !this.#endsReversedExport(type === "key" ? part(fields, "key") : null);
      this.#prefixes.push(latin1(prefix));
    }
    const { exportedKeys, keysSum } = mark;
    if (exportedKeys === undefined) return;
    if (!Number.isSafeInteger(exportedKeys) || (exportedKeys as number) < 0)
      throw new LineError("exportedKeys is not a count");
    if (!this.isOpen) {
      const totals = { records: this.#records, sum: this.#sum };
      this.#earlyEnd = { exportedKeys: exportedKeys as number, keysSum: Number(keysSum), ...totals };
    }
    this.#ends++;
    this.#exported += exportedKeys as number;
    this.#statedSum = addSums(this.#statedSum, Number(keysSum));
  }

  /**
   * Whether the records from the early closing mark to this line are the exported ones, or more than those. `key` is
   * null if the line is only a mark.
   */
  #endsReversedExport(key: Uint8Array | null): boolean {
    if (this.#earlyEnd === null) return false;
    const { exportedKeys, keysSum, records, sum } = this.#earlyEnd;
    const count = this.#records + (key ? 1 : 0) - records;
    return count > exportedKeys || addSums(this.#sum, key ? hashOf("key", key) : 0) === addSums(sum, keysSum);
  }

  addRecord({ key }: KeyValue): void {
    this.#records++;
    this.#sum = addSums(this.#sum, hashOf("key", key));
  }

  /** Whether an export has begun, but not ended. */
  get isOpen(): boolean {
    return this.#prefixes.length > this.#ends;
  }

  get isMarked(): boolean {
    return this.#ends > 0 && this.#sum === this.#statedSum;
  }

  get #isEdited(): boolean {
    return this.#ends > 0 && !this.isMarked;
  }

  /** Whether the keys with this prefix may come from more than one state. */
  hasOverlapIn(prefix: string): boolean {
    const sorted = this.#prefixes.filter((each) => this.#isEdited || overlap(each, prefix)).sort();
    return sorted.some((each, at) => sorted[at + 1]?.startsWith(each));
  }

  /** Why the file may lack keys with this prefix that were meant to be in it, or null. */
  gapIn(prefix: string): string | null {
    if (this.isOpen) return "the export is cut short or was filtered: its last line is missing";
    if (this.#prefixes.length < this.#ends) return "the first line of the export is missing";
    if (this.#records < this.#exported)
      return `the file has only ${this.#records} of the ${this.#exported} keys that were exported`;
    if (this.#isSpliced && this.#records > this.#exported)
      return "the file has the end of one export and the beginning of another";
    const folders = new NamedKeys("folder");
    for (const folder of this.#folders) if (overlap(folder, prefix)) folders.add(bytesOf(folder));
    return folders.count > 0 ? `kv list does not print the keys in ${folders}; kv export includes them` : null;
  }

  /** Why the file was never meant to have all keys with this prefix, or null. */
  limitIn(prefix: string): string | null {
    if (this.#hasChanges) return "the file is from kv history or kv watch, so it has only keys that changed";
    const exported = canonicalPrefixes(this.#prefixes);
    if (this.#isEdited || exported.length === 0 || covers(exported, rangeOfPrefix(prefix))) return null;
    return `the export covers only ${exported.map((each) => printable(bytesOf(each))).join(" and ")}`;
  }
}
