/**
 * Gives every setting of a schema an environment variable: QUORATE_ and the setting's path in capitals, with "_"
 * between its words. So `listen.adminHost` is QUORATE_LISTEN_ADMIN_HOST.
 */
import type { z } from "zod";
import { QuorateError } from "../base/errors.ts";
import { tryParseJson } from "../base/json-limits.ts";
import { closest } from "../base/resemblance.ts";
import { quoted } from "./json-text.ts";

const PREFIX = "QUORATE_";
/** kv-server variables that are not node.yaml settings. */
const OTHER_VARIABLES = ["CONFIG", "HEAP_MIB", "MEMORY_MIB", "REPLICAS_HERE", "STOP_ON_STDIN_END"].map(
  (name) => `${PREFIX}${name}`,
);
/** Test variables, which replicas started by tests inherit. */
const OF_THE_TESTS = /^QUORATE_(?:LONG|DIST|RECORD|RECORDING|TEST_\w+)$/;
/** Kubernetes sets these in every pod, for each Service whose name begins with "quorate". */
const OF_A_SERVICE =
  /_SERVICE_(?:HOST|PORT(?:_\w+)?)=|_PORT=(?:tcp|udp|sctp):\/\/|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_[A-Z]+)?=/;
const TYPING_ERRORS_MAX = 2;
const REQUIRED = ["replica", "cluster", "keyFile", "dataDir"];
/** These variables identify a replica, so replicas cannot share them. */
export const OWN_VARIABLES: readonly string[] = [...REQUIRED, "join"].map(variableOf);

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Setting {
  /** For example "listen.adminHost". */
  readonly name: string;
  readonly variable: string;
  /** The schema without its default value. */
  readonly schema: z.core.$ZodType;
}

export function settingsOf(schema: z.core.$ZodType, within: readonly string[] = []): Setting[] {
  const { def } = (schema as z.core.$ZodTypes)._zod;
  if ("innerType" in def) return settingsOf(def.innerType, within);
  if (def.type === "object") {
    return Object.entries(def.shape).flatMap(([field, inner]) => settingsOf(inner, [...within, field]));
  }
  const name = within.join(".");
  return [{ name, variable: variableOf(name), schema }];
}

export function variableOf(setting: string): string {
  return `${PREFIX}${setting.replace(/\.|(?=[A-Z])/g, "_").toUpperCase()}`;
}

/** Whether the environment names a node.yaml, or has all that a replica needs without one. */
export function describesReplica(env: Environment): boolean {
  return env.QUORATE_CONFIG !== undefined || REQUIRED.every((setting) => env[variableOf(setting)] !== undefined);
}

/** Converts a variable's text to the setting's type, without validating it. */
export function valueFrom(text: string, setting: Setting): unknown {
  const { def } = (setting.schema as z.core.$ZodTypes)._zod;
  if (def.type === "array") return listFrom(text);
  const isNumber = def.type === "number" || (def.type === "literal" && typeof def.values[0] === "number");
  return isNumber && /^-?\d+(?:\.\d+)?$/.test(text) ? Number(text) : text;
}

/** Parses a JSON array or a comma-separated list. Invalid JSON is returned as is, so that validation fails. */
function listFrom(text: string): unknown {
  if (!text.trimStart().startsWith("[")) return text.split(",").flatMap((item) => item.trim() || []);
  return tryParseJson(text) ?? text;
}

/** Returns a copy of `fields` with the value set. A group that is not an object is kept, so that validation fails. */
export function withSetting(fields: unknown, name: string, value: unknown): unknown {
  const group = fields ?? {};
  if (typeof group !== "object" || Array.isArray(group)) return group;
  const [field = "", ...rest] = name.split(".");
  const former = (group as Record<string, unknown>)[field];
  return { ...group, [field]: rest.length === 0 ? value : withSetting(former, rest.join("."), value) };
}

/**
 * Returns a warning for each variable that has the prefix, but resembles no setting.
 * @throws QuorateError CONFIG_INVALID for a misspelt one, because the replica would run with another setting than meant
 */
export function unknownVariables(env: Environment, settings: readonly Setting[]): string[] {
  const known = [...settings.map(({ variable }) => variable), ...OTHER_VARIABLES];
  return Object.keys(env)
    .filter((name) => env[name] !== undefined && !known.includes(name) && !OF_THE_TESTS.test(name))
    .filter((name) => !OF_A_SERVICE.test(`${name}=${env[name]}`))
    .sort()
    .flatMap((name) => {
      const meant = closest(name, known, TYPING_ERRORS_MAX);
      const what = `the variable ${/^\w+$/.test(name) ? name : quoted(name)} is not a setting`;
      if (meant !== null) throw new QuorateError("CONFIG_INVALID", `${what}; rename it to ${meant}, or unset it`);
      return name.startsWith(PREFIX) ? [`${what} and is ignored; kv-server --help lists the variables`] : [];
    });
}
