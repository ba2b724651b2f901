/** Reads the file of `kv import --format` and `kv restore --format`, and checks all settings before any is written. */

import { Readable } from "node:stream";
import type { FileTypes } from "../../apps/restore/index.ts";
import { concat, textOf } from "../../protocol/base/bytes.ts";
import type { Setting } from "../../protocol/config/deployed-settings.ts";
import { exactFileText, NOT_TEXT } from "../../protocol/config/file-text.ts";
import { quoted } from "../../protocol/config/json-text.ts";
import { checkedRecord, type KeyValue, LineError, part } from "../input/jsonl.ts";
import { isStdin } from "../input/piped-files.ts";
import { type Io, readAll } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { parseEnvSettings } from "./config-env.ts";
import { CONFIG_BYTES_MAX, type ConfigFormat, type ConfigOptions, guessFormat, TOO_LARGE } from "./config-formats.ts";
import { parseJsonValue, settingsOf } from "./config-object.ts";
import { checkNamesSize, type Value } from "./config-values.ts";
import { openFile, peeked } from "./files.ts";
import { checkJsonNames, withoutInnerMarks } from "./invisible-characters.ts";
import { parseYamlValue } from "./yaml-values.ts";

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
  const types: FileTypes = { exceptions: new Map(), settings: new Set(), sections: new Set(), isNeeded: false };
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
