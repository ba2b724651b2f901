/**
 * `kv export --format`. Guarantees:
 * - All settings are checked before the first is written.
 * - Importing an export under the same prefix gives the same keys and values.
 */
import { stringify as yamlText } from "yaml";
import { textOf, utf8 } from "../../protocol/base/bytes.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { usageError } from "../terminal/exit.ts";
import { asciiJson, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { counted, printable } from "../terminal/text.ts";
import { formatEnvLine } from "./config-env.ts";
import { CONFIG_BYTES_MAX, type ConfigFormat, type ConfigOptions, type Setting, TOO_LARGE } from "./config-formats.ts";
import { nestedJson, nestedYaml, YAML_STYLE } from "./config-nested.ts";
import { envWarnings } from "./env-hazards.ts";

export interface ConfigExport extends ConfigOptions {
  /** Has no effect on `env`. */
  readonly nested?: boolean | undefined;
}

const WRITERS: Record<ConfigFormat, (settings: readonly Setting[], nested: boolean) => string> = {
  json: (settings, nested) =>
    `${nested ? nestedJson(settings) : JSON.stringify(Object.fromEntries(settings), null, 2)}\n`,
  yaml: (settings, nested) => (nested ? nestedYaml(settings) : yamlText(new Map(settings), YAML_STYLE)),
  env: (settings) => settings.map(formatEnvLine).join(""),
};

/** @throws CommandExit (usage) */
export async function writeConfig(
  io: Io,
  records: AsyncIterable<KeyValue>,
  { format, prefix, nested = false }: ConfigExport,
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
    const text = WRITERS[format](settings, nested);
    // With its quotes and escapes, the file must still be small enough to import.
    if (utf8(io.escapesJson?.() ? asciiJson(text) : text).length > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
    // First, because the reader of a pipe acts on each line at once.
    if (format === "env")
      for (const warning of envWarnings(settings, prefix)) writeErr(io, `kv: warning: ${warning}\n`);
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
