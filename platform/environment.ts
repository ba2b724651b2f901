/**
 * Reads a setting from the environment, without the CR and trailing spaces of a `.env` file, which Docker and shells
 * pass on. The environment itself stays as it is, for the commands that `kv` runs.
 */
import { existsSync } from "node:fs";
import type { Environment } from "../protocol/config/setting-variables.ts";

/** A password may end in a space. */
const WITH_PASSWORD = /^ETCDCTL_PASSWORD=|^ETCDCTL_USER=.*:/;

/**
 * Spaces stay if they belong to a password, or to the name of a file that exists, such as a replica's data directory.
 */
export function readVariable(env: Environment, name: string): string | undefined {
  const line = env[name]?.replace(/\r+$/, "");
  if (line === undefined) return undefined;
  const trimmed = line.replace(/[ \t\r]+$/, "");
  return trimmed === line || WITH_PASSWORD.test(`${name}=${line}`) || existsSync(line) ? line : trimmed;
}
