/**
 * Parts of commands that `kv` prints for users to paste. They work in the directory where `kv` ran, whatever characters
 * the file names contain.
 */

import { variableFiles } from "../../client/files/variable-files.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import type { Io } from "../terminal/io.ts";
import type { Globals } from "./globals.ts";

/** With `npx` if npm started this process, because the package may not be installed globally. */
export function programWord(name: "kv" | "kv-server", { env }: Pick<Io, "env">): string {
  return env.npm_execpath ? `npx ${name}` : name;
}

/** Returns ` --cluster FILE` if the running command was given that option. */
export function sameCluster({ cluster }: Pick<Globals, "cluster">): string {
  return cluster === undefined || variableFiles.has(cluster) ? "" : ` --cluster ${shellPath(cluster)}`;
}
