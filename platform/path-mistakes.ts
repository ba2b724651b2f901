/** Recognizes what users give as a path by mistake: a secret, or a tilde that no shell has expanded. */
import { existsSync } from "node:fs";
import { hasSecretKey } from "../protocol/config/file-text.ts";

/** 32 or more bytes in hex, or in base64 that has padding or is longer than a file name can be. */
const ENCODED = /^(?:[0-9a-f]{64,}|[\w+/\r\n-]{42,}==?|[a-z0-9+/\r\n]{256,})\s*$/i;

/** For a file that must exist. A bare secret has no marker, so a file of that name takes precedence. */
export function isSecretAsPath(path: string): boolean {
  return hasSecretKey(path) || (ENCODED.test(path) && !existsSync(path));
}

/** Why the path is refused, or null. Expanding the tilde would hide the data that is already in such a directory. */
export function tildeFault(source: string, path: string): string | null {
  const [name] = /^~(?:$|[\w.-]*(?=[\\/]))/.exec(path) ?? [];
  if (name === undefined) return null;
  return `${source} begins with ${name}, which no shell has expanded; write the full path, or ./${name} for a directory of that name`;
}
