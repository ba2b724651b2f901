/** Lets an application find its cluster and key through the same variables as `kv`. */
import { readVariable } from "../../platform/environment.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom } from "../../protocol/config/file-text.ts";
import { keysFrom } from "../../protocol/config/node-keys.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { Signature } from "../base/entrance.ts";
import { OBJECT } from "../base/kinds.ts";
import { refuseReplicaKeys } from "./identity-file.ts";
import { findEmptyVariable, readContentVariable } from "./variable-files.ts";

const FROM_ENVIRONMENT = new Signature("optionsFromEnvironment", { env: OBJECT });

/** The options of `connect()` that `optionsFromEnvironment()` returns. */
export interface EnvironmentOptions {
  /** The path in KV_CLUSTER or the content in KV_CLUSTER_DATA, else `.kv/cluster.json`. */
  readonly cluster: string | ClusterFile;
  /** The path in KV_IDENTITY, or the keys in KV_IDENTITY_DATA. */
  readonly identity?: string | Identity;
  /** From KV_SECURE, which is 1 or 0. */
  readonly secure?: boolean;
}

/**
 * Reads the cluster and the client's key from the variables that `kv` reads. KV_CLUSTER_DATA and KV_IDENTITY_DATA hold
 * the content of `cluster.json` and of a key file, as it is or in base64. An empty or undefined variable never selects
 * a default. For variables with other names, pass an object such as
 * `{ ...process.env, KV_IDENTITY_DATA: process.env.SHOP_KEY }`.
 * @throws QuorateError CONFIG_INVALID, KEY_FILE_INVALID
 * @example
 * ```ts
 * const kv = await connect({ ...optionsFromEnvironment(), connectTimeoutMs: 60_000 });
 * ```
 */
export function optionsFromEnvironment(
  env: Readonly<Record<string, string | undefined>> = process.env,
): EnvironmentOptions {
  FROM_ENVIRONMENT.admit([env]);
  // `process.env.SHOP_KEY` is undefined if that variable is missing.
  const given = Object.fromEntries(Object.entries(env).map(([name, value]) => [name, value ?? ""]));
  for (const name of ["KV_CLUSTER", "KV_IDENTITY"]) {
    const empty = findEmptyVariable(given, name);
    if (empty) throw new QuorateError("CONFIG_INVALID", `${empty} is empty; set it, or unset it to use the default`);
  }
  const cluster = readContentVariable(env, "KV_CLUSTER");
  const key = readContentVariable(env, "KV_IDENTITY");
  const identity = key
    ? refuseReplicaKeys(keysFrom(key, "KV_IDENTITY_DATA"), "KV_IDENTITY_DATA")
    : readVariable(env, "KV_IDENTITY");
  const secure = readVariable(env, "KV_SECURE");
  if (secure && !/^(1|true|0|false)$/i.test(secure))
    throw new QuorateError("CONFIG_INVALID", "KV_SECURE must be 1 or 0");
  return {
    cluster: cluster
      ? clusterFileFrom(cluster, "KV_CLUSTER_DATA")
      : readVariable(env, "KV_CLUSTER") || ".kv/cluster.json",
    ...(identity ? { identity } : {}),
    ...(secure ? { secure: /^(1|true)$/i.test(secure) } : {}),
  };
}
