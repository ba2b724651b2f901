/** A configuration file as the source of a plan. */
import type { Source } from "../../apps/restore/index.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { encodeSetting, readConfig } from "../import/config-files.ts";
import type { ConfigOptions } from "../import/config-formats.ts";
import { LineError } from "../input/jsonl.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";

/** @throws CommandExit (usage) */
export async function configSource(io: Io, file: string, options: ConfigOptions): Promise<Source> {
  const { settings, types, notes, isFinished, openKey } = await readConfig(io, file, options).catch(
    (error: unknown) => {
      throw error instanceof LineError ? usageError(`${error.message}; nothing was changed`) : error;
    },
  );
  for (const note of notes) writeErr(io, `kv: ${note}\n`);
  const values = new Map<string, Uint8Array>();
  for (const setting of settings) {
    const { key, value } = encodeSetting(setting, options.prefix);
    values.set(latin1(key), value);
  }
  const doubt = isFinished ? null : "the file does not end in a newline, so it may be cut short";
  return { values, lack: null, doubt, configuration: { types: options.plainKeys ? null : types, openKey } };
}
