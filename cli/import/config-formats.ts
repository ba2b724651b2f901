/** The formats of configuration files. The parsers are in other files, which are loaded only when they are needed. */

export const CONFIG_FORMATS = ["json", "yaml", "env"] as const;
export type ConfigFormat = (typeof CONFIG_FORMATS)[number];

export interface ConfigOptions {
  readonly format: ConfigFormat;
  readonly prefix: Uint8Array;
  readonly plainKeys?: true | undefined;
}

export const PLAIN_KEYS_OPTION = [
  "--plain-keys",
  "store a configuration as plain keys, without .kv-types; its values are then exported as strings",
] as const;
export const UNTYPED = "store the file without types, with --plain-keys";

/** A file is checked as a whole, which takes many times its size in memory. */
export const CONFIG_BYTES_MAX = 4 * 1024 * 1024;
export const TOO_LARGE = `the configuration exceeds ${CONFIG_BYTES_MAX / 2 ** 20} MiB; use JSON lines, without --format`;

/** JSON is never implied, because exports are JSON too. */
export function formatOfFile(file: string | undefined): ConfigFormat | undefined {
  return /\.ya?ml$/i.test(file ?? "") ? "yaml" : /\.env$/i.test(file ?? "") ? "env" : undefined;
}

const DESCRIPTIONS: Record<ConfigFormat, string> = { json: "a plain JSON object", yaml: "YAML", env: "a .env file" };

export function adviseFormat(format: ConfigFormat): string {
  return `if this is ${DESCRIPTIONS[format]}, use --format ${format} --prefix PREFIX`;
}

/** Judges by the first line that is not a comment, and serves only for advice. */
export function guessFormat(text: string): ConfigFormat | "records" | null {
  const line = /^[ \t]*([^\s#].*)/m.exec(text)?.[1] ?? "";
  if (line.startsWith("{")) return /"key(Base64)?"\s*:/i.test(line) ? "records" : "json";
  if (/^(export\s+)?[\w.-]+\s*=/.test(line)) return "env";
  return /^(---|%YAML|[^:[]+:(\s|$))/.test(line) ? "yaml" : null;
}
