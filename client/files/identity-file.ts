/** Reads the cluster file, and reads and creates key files, for Node only. */
import { statSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { refuseReadable } from "../../platform/key-file-access.ts";
import { isSecretAsPath } from "../../platform/path-mistakes.ts";
import { isPublicKeyFile, publicKeyIn } from "../../platform/public-key-file.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom, refuseKeyAsPath, SECRET_AS_PATH } from "../../protocol/config/file-text.ts";
import { keysFrom } from "../../protocol/config/node-keys.ts";
import { type Identity, keyFileText } from "../../protocol/crypto/identity.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { pipedKeys, variableFiles } from "./variable-files.ts";

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export async function readClusterFile(path: string): Promise<ClusterFile> {
  if (isSecretAsPath(path)) {
    const todo = "specify the path of cluster.json, or use KV_CLUSTER_DATA with optionsFromEnvironment()";
    throw new QuorateError("CONFIG_INVALID", `cluster is a secret key or encoded content, not a path; ${todo}`);
  }
  let bytes: Uint8Array;
  try {
    bytes = readLimited(path);
  } catch (cause) {
    const missing = (cause as NodeJS.ErrnoException).code === "ENOENT";
    const message = missing
      ? `there is no cluster file ${path}; create a cluster with: kv init, or specify its cluster.json`
      : `cannot read the cluster file ${path} ${systemCause(cause)}`;
    throw new QuorateError(missing ? "CONFIG_MISSING" : "CONFIG_INVALID", message, { path }, cause);
  }
  return clusterFileFrom(bytes, path);
}

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS (others may read it), KEY_FILE_INVALID */
export async function readIdentityFile(path: string): Promise<Identity> {
  return refuseReplicaKeys(await readKeyFile(path), path);
}

/** @throws QuorateError KEY_FILE_INVALID */
export function refuseReplicaKeys({ role, identity }: ReturnType<typeof keysFrom>, path: string): Identity {
  if (role !== "replica") return identity;
  throw new QuorateError("KEY_FILE_INVALID", `${path} holds a replica's keys; use client.key`, { path });
}

/**
 * Also takes a replica's keys, which can connect for administration but not as a client.
 * @throws like `readIdentityFile`
 */
export async function readConnectingKeyFile(path: string): Promise<Identity> {
  return (await readKeyFile(path)).identity;
}

export function readKeyFile(path: string): ReturnType<typeof readSecretKeys> {
  return readSecretKeys(path).catch((error: unknown) => {
    if (!isPublicKeyFile(path)) throw error;
    throw new QuorateError("KEY_FILE_INVALID", `${path} is a public key, which cannot connect; use client.key`, {
      path,
    });
  });
}

/** A pipe delivers its content once, and opening it again would wait forever. */
function readKeyBytes(path: string): Promise<Buffer> {
  const { reads } = pipedKeys;
  const earlier = reads?.get(path);
  if (earlier) return earlier;
  refuseReadable(path);
  if (!reads || statSync(path).isFile()) return readFile(path);
  const read = readFile(path);
  reads.set(path, read);
  return read;
}

async function readSecretKeys(path: string): Promise<ReturnType<typeof keysFrom>> {
  const content = variableFiles.get(path);
  if (content) return keysFrom(content, path);
  if (isSecretAsPath(path)) {
    const todo = "or pass identityFromKeyFile(text)";
    throw new QuorateError("KEY_FILE_UNREADABLE", `the name of the key file ${SECRET_AS_PATH}, ${todo}`);
  }
  let bytes: Buffer;
  try {
    bytes = await readKeyBytes(path);
  } catch (cause) {
    if (cause instanceof QuorateError) throw cause;
    const { code } = cause as NodeJS.ErrnoException;
    const message =
      code === "ENOENT"
        ? `the key file ${path} does not exist; kv init and kv client-key write key files`
        : `cannot read the key file ${path} ${systemCause(cause)}`;
    throw new QuorateError("KEY_FILE_UNREADABLE", message, { path }, cause);
  }
  if (publicKeyIn(bytes, path))
    throw new QuorateError("KEY_FILE_INVALID", `${path} is a public key, which must be in a regular file`, { path });
  return keysFrom(bytes, path);
}

/** @throws like `readIdentityFile` */
export async function readOrCreateKeyFile(path: string, create: () => Identity): Promise<Identity> {
  refuseKeyAsPath(path, "the name of the key file");
  try {
    await writeFile(path, keyFileText("client", create()), { mode: 0o600, flag: "wx" });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "EEXIST")
      throw new QuorateError(
        "KEY_FILE_UNREADABLE",
        `cannot create the key file ${path} ${systemCause(cause)}`,
        { path },
        cause,
      );
  }
  return await readIdentityFile(path);
}
