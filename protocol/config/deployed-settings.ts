/**
 * The meaning of the keys of a deployed configuration file (docs/reference/deploys.md, "How types are kept").
 *
 * Each value is plain text. In a folder that has the key `TYPES_NAME`, text that JSON reads as a boolean, a number,
 * null, a list or an empty object has that type, unless that key lists the setting as text.
 */
import { QuorateError } from "../base/errors.ts";
import { tryParseJson } from "../base/json-limits.ts";
import * as shape from "../base/json-shape.ts";
import { quoted } from "./json-text.ts";

export const TYPES_NAME = ".kv-types";
/** Lists and objects inside of the outermost object. */
export const DEPTH_MAX = 100;

/** `name` is the key without the prefix. */
export type Setting = readonly [name: string, value: string];

const EXCEPTION = shape.object({
  /** The key also types all folders in this object. Only 0.9.0 wrote this; now each folder has its own key. */
  section: shape.optional(shape.oneOf(true)),
  /** The setting is text, whatever its value looks like. */
  string: shape.optional(shape.oneOf(true)),
  /** The last level of the name, if that is empty or contains a slash. */
  name: shape.optional(shape.string()),
  /** Spellings that had no quotes in YAML, such as `no`. They apply to the last level, the value and all inside it. */
  unquoted: shape.optional(shape.list(shape.string())),
});
export type Exception = shape.Infer<typeof EXCEPTION>;
/** By the full name of a setting or an object. */
export type Exceptions = Map<string, Exception>;

export const JSON_LITERAL = /^(true|false|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$/;

export function looksTyped(text: string): boolean {
  if (!text.startsWith("[")) return text === "null" || text === "{}" || JSON_LITERAL.test(text);
  return Array.isArray(tryParseJson(text));
}

/**
 * What YAML 1.2 makes of a scalar without quotes. Leading zeros and what JSON cannot say, such as `.inf`, stay text.
 */
export function jsonOfUnquoted(text: string): string {
  if (/^(|~|null|Null|NULL)$/.test(text)) return "null";
  if (JSON_LITERAL.test(text)) return text;
  if (/^(True|TRUE|False|FALSE)$/.test(text)) return text.toLowerCase();
  if (/^(0x[\da-fA-F]{1,32}|0o[0-7]{1,43}|\+(0|[1-9]\d{0,40}))$/.test(text)) return String(BigInt(text));
  const isFraction = /^[-+]?(\.\d+|(0|[1-9]\d*)\.\d*)([eE][-+]?\d+)?$/.test(text) && Number.isFinite(Number(text));
  return JSON.stringify(isFraction ? Number(text) : text);
}

/** One line for each name, so that a change is easy to review. */
export function exceptionsText(exceptions: Exceptions): string {
  const lines = [...exceptions.keys()].sort().map((name) => `\n${JSON.stringify([name, exceptions.get(name)])}`);
  return `[${lines.join(",")}]`;
}

const EXCEPTIONS = shape.list<[string, Exception]>((pair) => {
  const isPair = Array.isArray(pair) && pair.length === 2 && typeof pair[0] === "string";
  if (!isPair) return shape.misfit(pair, "must be a name and its exception");
  const exception = EXCEPTION(pair[1]);
  return exception instanceof shape.Misfit ? exception : [pair[0], exception];
});

/** @throws QuorateError DECODE_FAILED */
export function parseExceptions(key: string, text: string): Exceptions {
  const pairs = EXCEPTIONS(tryParseJson(text));
  if (!(pairs instanceof shape.Misfit)) return new Map(pairs);
  const message = `the key ${quoted(key)} does not describe the types of settings; deploy the file with kv restore`;
  throw new QuorateError("DECODE_FAILED", message);
}

/** Where the folders of a name end, including the top: `a/b/c` has 0, 2 and 4. */
export function folderEnds(name: string): number[] {
  return [0, ...name.matchAll(/\//g).map(({ index }) => index + 1)];
}

export function isTypesName(name: string): boolean {
  return name === TYPES_NAME || name.endsWith(`/${TYPES_NAME}`);
}

/** A setting, or an object of them. */
export interface Level {
  /** The full name. */
  readonly name: string;
  readonly content: string | Map<string, Level>;
}

/** Of the nearest file that was deployed above a prefix. `path` leads from there to the prefix. */
export interface TypesAbove {
  readonly exceptions: Exceptions;
  readonly path: string;
}

export class DeployedSettings {
  readonly settings: readonly Setting[];
  /** By folder. Only the innermost counts, so nobody who can write above a file can change its meaning. */
  readonly #exceptions = new Map<string, Exceptions>();
  readonly #above: TypesAbove | null;

  /** @throws QuorateError DECODE_FAILED */
  constructor(stored: readonly Setting[], above: TypesAbove | null = null) {
    this.#above = above;
    for (const [key, text] of stored.filter(([name]) => isTypesName(name)))
      this.#exceptions.set(key.slice(0, -TYPES_NAME.length), parseExceptions(key, text));
    // Consul has an empty key for each folder, here and in `nest`.
    this.settings = stored.filter(([name, text]) => !isTypesName(name) && name + text !== "");
  }

  exceptionOf(name: string): Exception {
    const [exceptions, local] = this.#placeOf(name);
    return exceptions?.get(local) ?? {};
  }

  hasTypes(name: string): boolean {
    const [exceptions, local] = this.#placeOf(name);
    if (!exceptions || !local.includes("/")) return exceptions !== undefined;
    const isSection = (end: number): boolean => end > 0 && exceptions.get(local.slice(0, end - 1))?.section === true;
    return exceptions.has(local) || folderEnds(local).some(isSection);
  }

  /** The exceptions that apply to a name, and what they call it. */
  #placeOf(name: string): [Exceptions | undefined, string] {
    const end = folderEnds(name).findLast((each) => this.#exceptions.has(name.slice(0, each)));
    if (end === undefined) return [this.#above?.exceptions, (this.#above?.path ?? "") + name];
    return [this.#exceptions.get(name.slice(0, end)), name.slice(end)];
  }

  jsonOf(name: string, text: string): string {
    const { string, unquoted } = this.exceptionOf(name);
    if (string || !this.hasTypes(name)) return JSON.stringify(text);
    return looksTyped(text) ? text : unquoted?.includes(text) ? jsonOfUnquoted(text) : JSON.stringify(text);
  }

  /** A name for which `isFlat` holds is one level. @throws QuorateError DECODE_FAILED */
  nest(isFlat?: (name: string) => boolean): Map<string, Level> {
    const root = new Map<string, Level>();
    for (const [name, text] of this.settings) {
      const flat = isFlat?.(name) ? [[name, name] as const] : null;
      if (!flat && text === "" && name.endsWith("/") && this.exceptionOf(name).name === undefined) continue;
      let object = root;
      for (const [own, full] of flat ?? this.#pathOf(name)) {
        const level: Level = object.get(own) ?? { name: full, content: full === name ? text : new Map() };
        object.set(own, level);
        if (full === name && typeof level.content === "string") break;
        if (full === name || typeof level.content === "string") {
          const held = full === name ? "other settings" : quoted(name);
          const why = `${quoted(full)} cannot be both a value and the object that holds ${held}`;
          throw new QuorateError("DECODE_FAILED", `${why}; delete or rename one of the keys`);
        }
        object = level.content;
      }
    }
    return root;
  }

  #pathOf(name: string): (readonly [own: string, full: string])[] {
    const path: (readonly [string, string])[] = [];
    for (let end = name.length; end >= 0;) {
      if (path.length > DEPTH_MAX) {
        const message = `${quoted(name)} has more than ${DEPTH_MAX} levels; delete or rename it`;
        throw new QuorateError("DECODE_FAILED", message);
      }
      const full = name.slice(0, end);
      const { length } = this.exceptionOf(full).name ?? full.slice(full.lastIndexOf("/") + 1);
      path.push([full.slice(Math.max(0, end - length)), full]);
      end -= length + 1;
    }
    return path.reverse();
  }
}
