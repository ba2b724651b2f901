/**
 * `--format` of `kv import` and `kv export`. Guarantees:
 * - All settings are checked before the first is written, to the cluster or to stdout.
 * - Importing an export under the same prefix gives the same keys and values.
 */
import { Readable } from "node:stream";
import { stringify as yamlText } from "yaml";
import { concat, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { exactFileText } from "../../protocol/config/file-text.ts";
import { jsonFaults, quoted } from "../../protocol/config/json-text.ts";
import { checkedRecord, type KeyValue, LineError, part } from "../input/jsonl.ts";
import { isStdin } from "../input/piped-files.ts";
import { usageError } from "../terminal/exit.ts";
import { asciiJson, type Io, readAll, writeErr, writeOut } from "../terminal/io.ts";
import { counted, printable } from "../terminal/text.ts";
import { formatEnvLine, parseEnvSettings } from "./config-env.ts";
import { CONFIG_BYTES_MAX, type ConfigFormat, guessFormat, type Setting } from "./config-formats.ts";
import { parseJsonSettings, parseYamlSettings } from "./config-object.ts";
import { type ImportFile, openFile, peeked } from "./files.ts";
import type { Source } from "./sources.ts";

export interface ConfigOptions {
  readonly format: ConfigFormat;
  readonly prefix: Uint8Array;
}

const PARSERS: Record<ConfigFormat, (text: string) => Iterable<Setting>> = {
  json: parseJsonSettings,
  yaml: parseYamlSettings,
  env: parseEnvSettings,
};

const WRITERS: Record<ConfigFormat, (settings: readonly Setting[]) => string> = {
  json: (settings) => `${JSON.stringify(Object.fromEntries(settings), null, 2)}\n`,
  // Everything is quoted, because each version of YAML converts other scalars.
  yaml: (settings) => yamlText(new Map(settings), { defaultStringType: "QUOTE_DOUBLE", doubleQuotedAsJSON: true }),
  env: (settings) => settings.map(formatEnvLine).join(""),
};

const TOO_LARGE = `the configuration exceeds ${CONFIG_BYTES_MAX / 2 ** 20} MiB; use JSON lines, without --format`;

/** Like `openSource`, it leaves stdin unread until the source is called. @throws CommandExit (usage) */
export async function openConfig(io: Io, file: string, options: ConfigOptions): Promise<Source> {
  const early = isStdin(file) ? null : await readConfig(openFile(file), options);
  return async ({ note }, use) => {
    const records = early ?? (await readConfig({ stream: io.stdin, bytesTotal: null }, options));
    const [first] = records;
    if (!first) note("warning: the input has no settings");
    else if (/[a-z\d]$/i.test(textOf(options.prefix) ?? ""))
      note(`warning: --prefix does not end in a separator such as /, so the first key is ${printable(first.key)}`);
    return await use(Readable.from([{ records, share: 1 }]));
  };
}

async function readConfig(file: ImportFile, options: ConfigOptions): Promise<KeyValue[]> {
  try {
    const bytes = await readAll(Readable.from((await peeked(file)).stream), CONFIG_BYTES_MAX);
    if (bytes === null) throw new LineError(TOO_LARGE);
    return parseConfig(bytes, options);
  } catch (error) {
    throw error instanceof LineError ? usageError(`${error.message} (nothing was imported)`) : error;
  }
}

/** @throws LineError */
export function parseConfig(bytes: Uint8Array, { format, prefix }: ConfigOptions): KeyValue[] {
  const text = exactFileText(bytes);
  if (text === null || text.includes("\0"))
    throw new LineError("the file is not text in UTF-8 or UTF-16; save it as UTF-8");
  if (isJsonLines(text))
    throw new LineError("the file has JSON lines, as kv export writes them; import it without --format");
  const records = new Map<string, KeyValue>();
  let expanded = 0;
  for (const [name, value] of PARSERS[format](text)) {
    if (name === "") throw new LineError("a setting has an empty name");
    if (records.has(name)) throw new LineError(`${quoted(name)} appears twice; remove one`);
    // Aliases can make the settings far larger than the file.
    expanded += name.length + value.length;
    if (expanded > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
    records.set(name, encodeSetting([name, value], prefix));
  }
  return [...records.values()];
}

/** An export of one key is also a valid object, but has a mark. */
function isJsonLines(text: string): boolean {
  if (guessFormat(text) !== "records") return false;
  return text.includes('"version":{"exportOf') || (/\}\n\{/.test(text) && jsonFaults(text).syntax !== null);
}

function encodeSetting([name, value]: Setting, prefix: Uint8Array): KeyValue {
  try {
    return checkedRecord({ key: concat([prefix, part({ name }, "name")]), value: part({ value }, "value") });
  } catch (error) {
    throw error instanceof LineError ? new LineError(`${quoted(name.slice(0, 100))}: ${error.message}`) : error;
  }
}

/** The object is flat, because a nested one could not hold both `a` and `a/b`. @throws CommandExit (usage) */
export async function writeConfig(
  io: Io,
  records: AsyncIterable<KeyValue>,
  { format, prefix }: ConfigOptions,
): Promise<void> {
  const settings: Setting[] = [];
  let [bytes, leased] = [0, 0];
  try {
    for await (const record of records) {
      bytes += record.key.length - prefix.length + record.value.length;
      if (bytes > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
      if (record.lease !== undefined) leased++;
      settings.push(decodeSetting(record, prefix));
    }
    const text = WRITERS[format](settings);
    // With its quotes and escapes, the file must still be small enough to import.
    if (utf8(io.escapesJson?.() ? asciiJson(text) : text).length > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
    await writeOut(io, text);
  } catch (error) {
    throw error instanceof LineError ? usageError(`${error.message} (nothing was exported)`) : error;
  }
  if (leased > 0) writeErr(io, `kv: warning: the file does not record that ${counted(leased, "key")} will expire\n`);
}

function decodeSetting({ key, value }: KeyValue, prefix: Uint8Array): Setting {
  const [name, text] = [textOf(key.subarray(prefix.length)), textOf(value)];
  if (name === "")
    throw new LineError(`the key ${printable(key)} has no name after the prefix; use a shorter --prefix`);
  if (name === null || text === null)
    throw new LineError(`the key ${printable(key)} or its value is not UTF-8 text; export it without --format`);
  return [name, text];
}
