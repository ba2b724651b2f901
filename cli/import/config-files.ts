/** Reads the file of `kv import --format` and `kv restore --format`, and checks all settings before any is written. */

import { Readable } from "node:stream";
import { concat, latin1, textOf } from "../../protocol/base/bytes.ts";
import { exceptionsText, type Setting, TYPES_NAME } from "../../protocol/config/deployed-settings.ts";
import { exactFileText, NOT_TEXT } from "../../protocol/config/file-text.ts";
import { quoted } from "../../protocol/config/json-text.ts";
import { checkedRecord, type KeyValue, LineError, part } from "../input/jsonl.ts";
import { isStdin } from "../input/piped-files.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, readAll } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { parseEnvSettings } from "./config-env.ts";
import { CONFIG_BYTES_MAX, type ConfigFormat, type ConfigOptions, guessFormat, TOO_LARGE } from "./config-formats.ts";
import { type FileTypes, parseJsonValue, settingsOf } from "./config-object.ts";
import { checkNamesSize, type Value } from "./config-values.ts";
import { openFile, peeked } from "./files.ts";
import { checkJsonNames, withoutInnerMarks } from "./invisible-characters.ts";
import type { RecordGroup } from "./records.ts";
import type { Source } from "./sources.ts";
import { parseYamlValue } from "./yaml-values.ts";

const GROUP_RECORDS = 1_000;

export interface Config {
  /** Values by name. They are encoded only when they are used, because records take five times the memory. */
  readonly settings: ReadonlyMap<string, string>;
  readonly types: FileTypes;
  /** For stderr. */
  readonly notes: readonly string[];
  /** False if the last line may be cut short. */
  readonly isFinished: boolean;
  /** The key of an unfinished last line that ends before its value, as `PASSWORD=` does. */
  readonly openKey: Uint8Array | null;
}

const PARSERS: Record<ConfigFormat, (text: string) => Value> = {
  json(marked) {
    const text = withoutInnerMarks(marked);
    const value = parseJsonValue(text);
    checkJsonNames(text);
    return value;
  },
  yaml: (text) => parseYamlValue(withoutInnerMarks(text)),
  env: (text) => Array.from(parseEnvSettings(text), ([name, value]) => ({ name, value })),
};

/** Like `openSource`, it leaves stdin unread until the source is called. @throws CommandExit (usage) */
export async function openConfig(io: Io, file: string, options: ConfigOptions): Promise<Source> {
  const refuse = (error: unknown): never => {
    throw error instanceof LineError ? usageError(`${error.message} (nothing was imported)`) : error;
  };
  const early = isStdin(file) ? null : await readConfig(io, file, options).catch(refuse);
  return async ({ note, omit, mayHaveValue, checkSettings, storeTypes }, use) => {
    const { settings, types, notes, openKey } = early ?? (await readConfig(io, file, options).catch(refuse));
    try {
      if (settings.size === 0) omit("the input has no settings");
    } catch (error) {
      refuse(error);
    }
    if (openKey && (await mayHaveValue?.(openKey))) refuse(new LineError(emptiedText(openKey)));
    const leftOut = await checkSettings?.(groupsOf(settings, options.prefix)).catch(refuse);
    for (const text of notes) note(text);
    if (!options.plainKeys) await storeTypes?.(options.prefix, types);
    return await use(groupsOf(settings, options.prefix, leftOut));
  };
}

export function emptiedText(openKey: Uint8Array): string {
  return `the last line may be cut short, and would empty ${printable(openKey)}; if you mean that, end it with a newline`;
}

async function* groupsOf(
  settings: Config["settings"],
  prefix: Uint8Array,
  leftOut?: ReadonlySet<string>,
): AsyncGenerator<RecordGroup> {
  let records: KeyValue[] = [];
  let count = 0;
  for (const setting of settings) {
    const record = encodeSetting(setting, prefix);
    if (!leftOut?.has(latin1(record.key))) records.push(record);
    if (++count % GROUP_RECORDS !== 0 && count < settings.size) continue;
    yield { records, share: count / settings.size };
    records = [];
  }
}

/** @throws LineError, CommandExit (usage) */
export async function readConfig(io: Io, file: string, options: ConfigOptions): Promise<Config> {
  const { stream, bytesTotal } = await peeked(isStdin(file) ? { stream: io.stdin, bytesTotal: null } : openFile(file));
  const bytes = await readAll(Readable.from(stream), CONFIG_BYTES_MAX);
  if (bytes === null) throw new LineError(TOO_LARGE);
  const config = parseConfig(bytes, options);
  // Many editors write no final newline. Only in a pipe does its lack suggest that the writer failed.
  return bytesTotal === null ? config : { ...config, isFinished: true, openKey: null };
}

/** @throws LineError */
export function parseConfig(bytes: Uint8Array, { format, prefix, plainKeys }: ConfigOptions): Config {
  const text = exactFileText(bytes);
  if (text === null) throw new LineError(`the file ${NOT_TEXT}`);
  if (isJsonLines(text))
    throw new LineError(
      "the file has JSON lines, as kv export writes them; use it without --format, and name it .jsonl",
    );
  const settings = new Map<string, string>();
  const notes: string[] = [];
  const types: FileTypes = { exceptions: new Map(), names: new Map(), isNeeded: false };
  let expanded = 0;
  let emptyLast: Uint8Array | null = null;
  const root = PARSERS[format](text);
  checkNamesSize(root, text.length);
  for (const [name, value] of settingsOf(root, plainKeys ? null : types)) {
    if (settings.has(name)) throw new LineError(`${quoted(name.slice(0, 100))} appears twice; remove one`);
    if (name === "") throw new LineError("a setting has an empty name");
    expanded += name.length + value.length;
    if (expanded > CONFIG_BYTES_MAX) throw new LineError(`with its full names and expanded aliases, ${TOO_LARGE}`);
    const { key } = encodeSetting([name, value], prefix);
    if (settings.size === 0 && /[a-z\d]$/i.test(textOf(prefix) ?? ""))
      notes.push(`warning: --prefix does not end in a separator such as /, so the first key is ${printable(key)}`);
    settings.set(name, value);
    emptyLast = value === "" ? key : null;
  }
  if (settings.has("header/revision") && settings.has("kvs") && /"kvs"\s*:\s*\[\s*\{\s*"key"/.test(text))
    throw new LineError("the file is the output of etcdctl; use it without --format");
  if (types.isNeeded) encodeSetting([TYPES_NAME, exceptionsText(types.exceptions)], prefix);
  // JSON that is cut short does not parse.
  const isFinished = format === "json" || text.endsWith("\n");
  const lastLine = text.slice(text.lastIndexOf("\n") + 1).trimEnd();
  return { settings, types, notes, isFinished, openKey: /^[^#]*[=:]$/.test(lastLine) ? emptyLast : null };
}

/** An export of one key is also a valid object, but has a mark. */
function isJsonLines(text: string): boolean {
  return guessFormat(text) === "records" && (text.includes('"version":{"exportOf') || text.includes("}\n{"));
}

/** @throws LineError, but not for a setting of a `Config` */
export function encodeSetting([name, value]: Setting, prefix: Uint8Array): KeyValue {
  try {
    return checkedRecord({ key: concat([prefix, part({ name }, "name")]), value: part({ value }, "value") });
  } catch (error) {
    throw error instanceof LineError ? new LineError(`${quoted(name.slice(0, 100))}: ${error.message}`) : error;
  }
}
