/**
 * `kv export --format`. Guarantees:
 * - All settings are checked before the first is written.
 * - No key of a lock is written, and by default none that expires.
 * - Importing an export under the same prefix gives the same settings, unless it is written without quotes.
 */

import { isLockKey } from "../../apps/restore/index.ts";
import { type Digest, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import {
  DeployedSettings,
  isTypesName,
  type Setting,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { asciiJson, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { printable } from "../terminal/text.ts";
import { formatEnvLine } from "./config-env.ts";
import { CONFIG_BYTES_MAX, type ConfigFormat, type ConfigOptions, TOO_LARGE } from "./config-formats.ts";
import { writeJson, writeYaml } from "./config-writers.ts";
import { checkEnv, type EnvOptions } from "./env-hazards.ts";
import { checkYamlSize } from "./yaml-values.ts";

export interface ConfigExport extends ConfigOptions, EnvOptions {
  readonly cluster: Digest;
  /** The file cannot say that a key expires. Without a choice, such a key is skipped with a note. */
  readonly leasedKeys?: "skip" | "permanent" | undefined;
  /** The types of a file that was deployed above the prefix. */
  readonly above?: TypesAbove | null;
  /** Also nest the keys that have no types. Has no effect on `env`. */
  readonly nested?: boolean | undefined;
}

const WRITERS: Record<ConfigFormat, (deployed: DeployedSettings, options: ConfigExport) => string> = {
  json: (deployed, { nested = false }) => writeJson(deployed, nested),
  yaml: (deployed, { nested = false }) => writeYaml(deployed, nested),
  env({ settings }, options) {
    const text = settings.map((setting) => formatEnvLine(setting, options.quotes ?? true)).join("");
    checkEnv(settings, options.prefix, options);
    return text;
  },
};

/** @throws CommandExit (usage, not found) */
export async function writeConfig(io: Io, records: AsyncIterable<KeyValue>, options: ConfigExport): Promise<void> {
  const { format, prefix, leasedKeys, cluster } = options;
  const settings: Setting[] = [];
  const leased = new NamedKeys();
  let bytes = 0;
  try {
    for await (const record of records) {
      if (isLockKey(cluster, record)) continue;
      if (record.lease !== undefined && leasedKeys !== "permanent") {
        leased.add(record.key);
        continue;
      }
      const setting = decodeSetting(record, prefix);
      // Keys of types are not exported, but may take several times the space of short settings.
      bytes += (record.key.length - prefix.length + record.value.length) / (isTypesName(setting[0]) ? 16 : 1);
      if (bytes > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
      settings.push(setting);
    }
    if (leased.count > 0 && leasedKeys === undefined)
      writeErr(io, `kv: skipped ${leased} with a lease or TTL; --leased-keys permanent exports such keys too\n`);
    requireSeparator(settings, prefix);
    const deployed = new DeployedSettings(settings, options.above);
    if ((options.nested ? deployed.nest().size : deployed.settings.length) === 0) {
      const where = prefix.length === 0 ? "in the cluster" : `under ${printable(prefix)}; check --prefix`;
      throw new CommandExit(EXIT.NOT_FOUND, `not found: there are no settings ${where}`);
    }
    const text = WRITERS[format](deployed, options);
    // With its quotes and escapes, the file must still be small enough to import.
    if (utf8(io.escapesJson?.() ? asciiJson(text) : text).length > CONFIG_BYTES_MAX) throw new LineError(TOO_LARGE);
    if (format === "yaml") checkYamlSize(text);
    await writeOut(io, text);
  } catch (error) {
    if (!(error instanceof LineError || hasCode(error, "DECODE_FAILED"))) throw error;
    throw usageError(`${error.message} (nothing was exported)`);
  }
}

/** `app` for `app/` would give names that begin with a slash, mixed with those of `app2/`. */
function requireSeparator(settings: readonly Setting[], prefix: Uint8Array): void {
  if (/[\p{L}\p{N}]$/u.test(textOf(prefix) ?? "") && settings.some(([name]) => name.startsWith("/")))
    throw new LineError(`--prefix ends before the slash of its keys; write ${printable(prefix)}/`);
}

function decodeSetting({ key, value }: KeyValue, prefix: Uint8Array): Setting {
  const [name, text] = [textOf(key.subarray(prefix.length)), textOf(value)];
  if (name === "" && value.length > 0)
    throw new LineError(`the key ${printable(key)} has no name after the prefix; use a shorter --prefix`);
  if (name === null || text === null)
    throw new LineError(`the key ${printable(key)} or its value is not UTF-8 text; export it without --format`);
  return [name, text];
}
