/**
 * Creates parts of the commands that `kv` prints for users to copy. If users run these commands in the directory in which `kv` was started,
 * they work, even if file names contain special characters.
 */
import { shellPath } from "../../protocol/config/shell-words.ts";
import type { Io } from "../terminal/io.ts";
import type { Globals } from "./globals.ts";

/**
 * Returns the program's name for a shell. If npm started this process, the name begins with `npx`, because the package is perhaps not
 * installed globally.
 */
export function programWord(name: "kv" | "kv-server", { env }: Pick<Io, "env">): string {
  return env.npm_execpath ? `npx ${name}` : name;
}

/**
 * Returns ` --cluster FILE` if the running command got this option, otherwise an empty text. So the printed command uses the same cluster.
 */
export function sameCluster({ cluster }: Pick<Globals, "cluster">): string {
  return cluster === undefined ? "" : ` --cluster ${shellPath(cluster)}`;
}
