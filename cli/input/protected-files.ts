/** Recognizes the files that no output may replace: keys, cluster files and a node's configuration, under any name. */
import { existsSync, statSync } from "node:fs";
import { readLimited } from "../../platform/read-limited.ts";
import { fileText } from "../../protocol/config/file-text.ts";
import { SNAPSHOT_MAGIC } from "../../server/snapshot/file.ts";
import { usageError } from "../terminal/exit.ts";

/**
 * Patterns instead of schemas, which would miss a file with a typo. None matches inside a JSON string, such as a value
 * in an export.
 */
const KINDS: readonly (readonly [what: string, ...patterns: RegExp[]])[] = [
  ["a private key", /"signSeed"\s*:|^-----BEGIN [A-Z ]*PRIVATE KEY-----/m],
  ["a cluster file", /"clusterId"\s*:/, /"members"\s*:/],
  ["a cluster's charter", /"format"\s*:/, /"parties"\s*:/],
  ["a node's configuration", /"(keyFile|dataDir)"\s*:|^[ {]*(replica|cluster|keyFile|dataDir) *:/m],
  ["a node's configuration", /"clusterId"\s*:/, /"member"\s*:/],
];

/** @throws CommandExit (usage) */
export function refuseProtectedFile(path: string): void {
  const what = kindOf(path);
  if (what) throw usageError(`${path} holds ${what}, so it will not be overwritten; choose another file`);
}

function kindOf(path: string): string | undefined {
  if (!existsSync(path) || !statSync(path).isFile()) return undefined;
  let text: string;
  try {
    // A snapshot contains its cluster file, and any values. It is also large, so only its beginning is read.
    if (readLimited(path, SNAPSHOT_MAGIC.length).toString("latin1").startsWith(SNAPSHOT_MAGIC)) return undefined;
    text = fileText(readLimited(path));
  } catch {
    // A rename also replaces a file that cannot be read.
    return /\.(key|key\.next|pem|yaml)$|cluster\.json$/.test(path) ? "another user's key or configuration" : undefined;
  }
  const [, clusterPath, part] = /^(.+)\.(views|addresses)$/.exec(path) ?? [];
  if (clusterPath && kindOf(clusterPath)) return `the ${part} of a cluster file`;
  return KINDS.find(([, ...patterns]) => patterns.every((pattern) => pattern.test(text)))?.[0];
}
