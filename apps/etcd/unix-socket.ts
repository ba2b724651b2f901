/**
 * Listens on a Unix socket. A private one never has a wider mode, not even briefly. The socket that a killed server
 * has left is replaced, and no other file is.
 */
import { once } from "node:events";
import { existsSync, lstatSync, rmSync } from "node:fs";
import { connect, type Server } from "node:net";
import { dirname } from "node:path";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { codeOf } from "./errors.ts";

/** Closing the server removes the file. @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function listenOnPath(server: Server, path: string, { isPrivate }: { isPrivate: boolean }): Promise<void> {
  try {
    await removeStale(path);
    // `listen` creates the file before it returns, and takes no mode.
    const umask = process.umask(0o177);
    try {
      server.listen({ path, readableAll: !isPrivate, writableAll: !isPrivate });
    } finally {
      process.umask(umask);
    }
    await once(server, "listening");
  } catch (error) {
    throw error instanceof QuorateError ? error : cannotListen(path, causeOf(error, path));
  }
}

async function removeStale(path: string): Promise<void> {
  const file = lstatSync(path, { throwIfNoEntry: false });
  if (!file) return;
  if (!file.isSocket()) throw cannotListen(path, "(EEXIST): it exists, and is not a socket");
  const probe = connect(path);
  try {
    await once(probe, "connect");
  } catch (error) {
    if (codeOf(error) !== "ECONNREFUSED") throw error;
    return rmSync(path, { force: true });
  } finally {
    probe.destroy();
  }
  throw new QuorateError("PORT_IN_USE", `another process listens on ${path}; choose another path with --listen`);
}

function causeOf(error: unknown, path: string): string {
  // Node.js reports a missing directory as EACCES, and a long path as EINVAL.
  if (codeOf(error) === "EINVAL") return "(EINVAL): the path of a socket may have only about 100 bytes";
  return systemCause(codeOf(error) === "EACCES" && !existsSync(dirname(path)) ? { code: "ENOENT" } : error);
}

function cannotListen(path: string, cause: string): QuorateError {
  return new QuorateError("CONFIG_INVALID", `cannot listen on ${path} ${cause}`);
}
