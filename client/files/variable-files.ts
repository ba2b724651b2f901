/**
 * Files whose content `kv` got from a variable. They have names, so that commands pass them around and report them like
 * paths, but never reach the disk. In a program that uses the SDK, there are none.
 */
import { existsSync } from "node:fs";
import { readVariable } from "../../platform/environment.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { decodeFileContent } from "../../protocol/config/file-text.ts";
import type { Environment } from "../../protocol/config/setting-variables.ts";

export const IDENTITY_IN_VARIABLE = "$KV_IDENTITY_DATA";
/** It has a directory, so that keys in the working directory do not count as being next to it. */
export const CLUSTER_IN_VARIABLE = "$KV_CLUSTER_DATA/cluster.json";

export const variableFiles = new Map<string, Uint8Array>();

/** The keys that this `kv` command has read from pipes. Null in other programs, whose pipes may deliver new keys. */
export const pipedKeys: { reads: Map<string, Promise<Buffer>> | null } = { reads: null };

export function fileExists(path: string): boolean {
  return variableFiles.has(path) || pipedKeys.reads?.has(path) || existsSync(path);
}

/** `NAME` or `NAME_DATA`, if it is empty and the other has no value. That must not select the default. */
export function findEmptyVariable(env: Environment, name: string): string | undefined {
  const pair = [name, `${name}_DATA`];
  return pair.some((each) => readVariable(env, each)) ? undefined : pair.find((each) => readVariable(env, each) === "");
}

/**
 * The content in the variable `NAME_DATA`, or null.
 * @throws QuorateError CONFIG_INVALID if `NAME` is set too
 */
export function readContentVariable(env: Environment, name: string): Uint8Array | null {
  const text = readVariable(env, `${name}_DATA`);
  if (!text) return null;
  if (!readVariable(env, name)) return decodeFileContent(text);
  throw new QuorateError("CONFIG_INVALID", `${name} and ${name}_DATA are both set; unset one of them`);
}
