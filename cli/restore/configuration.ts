/**
 * The source of `kv restore --format`. A configuration file has no marks (decision 107), and an error message such as
 * `404: Not Found` is valid YAML, so the file is judged by what the restore would do with it.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import { emptiedText, encodeSetting, readConfig } from "../import/config-files.ts";
import type { ConfigOptions } from "../import/config-formats.ts";
import { LineError } from "../input/jsonl.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import type { EarlierValues } from "./changes.ts";
import type { Earlier } from "./earlier.ts";

/** The plan holds about 1 KiB for each key, and must fit into a heap of 256 MiB. */
const SETTINGS_MAX = 100_000;

/** @throws CommandExit (usage) */
export async function earlierConfig(io: Io, file: string, options: ConfigOptions): Promise<Earlier> {
  const { settings, types, notes, isFinished, openKey } = await readConfig(io, file, options).catch(
    (error: unknown) => {
      throw error instanceof LineError ? usageError(`${error.message}; nothing was changed`) : error;
    },
  );
  if (settings.size > SETTINGS_MAX) {
    const todo = "split it by prefix, or use kv import";
    throw usageError(`the file has more than ${SETTINGS_MAX} settings; ${todo}; nothing was changed`);
  }
  for (const note of notes) writeErr(io, `kv: ${note}\n`);
  const values: EarlierValues = new Map();
  for (const setting of settings) {
    const { key, value } = encodeSetting(setting, options.prefix);
    values.set(latin1(key), value);
  }
  const doubt = isFinished ? null : "the file does not end in a newline, so it may be cut short";
  const emptied = openKey && { key: openKey, text: emptiedText(openKey) };
  return { values, lack: null, doubt, types, emptied };
}
