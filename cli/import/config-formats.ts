/** The formats of configuration files. The parsers are in other files, which are loaded only when they are needed. */

export const CONFIG_FORMATS = ["json", "yaml", "env"] as const;
export type ConfigFormat = (typeof CONFIG_FORMATS)[number];

/** `name` is the key without the prefix. */
export type Setting = readonly [name: string, value: string];

/** A file is parsed as a whole, which takes many times its size in memory. */
export const CONFIG_BYTES_MAX = 4 * 1024 * 1024;

const DESCRIPTIONS: Record<ConfigFormat, string> = { json: "a plain JSON object", yaml: "YAML", env: "a .env file" };

export function adviseFormat(format: ConfigFormat): string {
  return `if this is ${DESCRIPTIONS[format]}, use: kv import FILE --format ${format} --prefix PREFIX`;
}

/** Judges by the first line that is not a comment, and serves only for advice. */
export function guessFormat(text: string): ConfigFormat | "records" | null {
  const line = /^[ \t]*([^\s#].*)/m.exec(text)?.[1] ?? "";
  if (line.startsWith("{")) return /"key(Base64)?"\s*:/i.test(line) ? "records" : "json";
  if (/^(export\s+)?[\w.-]+\s*=/.test(line)) return "env";
  return /^(---|%YAML|[^:[]+:(\s|$))/.test(line) ? "yaml" : null;
}
