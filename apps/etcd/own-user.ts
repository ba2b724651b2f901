/** Keeps other users of this machine away from a TCP port without a password or client CA (decision 129). */
import type { Socket } from "node:net";
import { SocketOwners, socketOwnersFault } from "../../platform/socket-owners.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { refusalLog } from "./refusal-log.ts";

/** How long a connection of an unknown user may take to show that it has closed. */
const CLOSE_MS = 1_000;

/**
 * Returns the check for a new connection, of which nothing may have been read.
 * @throws QuorateError CONFIG_INVALID if the system does not show who connects
 */
export function ownUserCheck(
  warn: (text: string) => void,
  platform: NodeJS.Platform = process.platform,
): (socket: Socket) => Promise<boolean> {
  const own = process.geteuid?.() as number;
  const fault = platform === "linux" ? socketOwnersFault(own) : "only Linux shows that";
  if (fault !== null) {
    const socket = platform === "win32" ? "" : "--listen unix:PATH, ";
    const todo = `use ${socket}--password-file or --tls-client-ca, or --allow-anyone to check nobody`;
    throw new QuorateError("CONFIG_INVALID", `cannot tell which user connects, because ${fault}; ${todo}`);
  }
  const owners = new SocketOwners();
  const todo = `only uid ${own} is served without --password-file, --tls-client-ca or --allow-anyone`;
  const log = refusalLog(warn, () => performance.now());
  return async (socket) => {
    const uid = await owners.peerOf(socket);
    if (uid === own) return true;
    if (uid !== null) log(`refused a connection of uid ${uid} (${todo})`);
    else if (!(await hasClosed(socket))) log(`refused a connection of an unknown user (${todo})`);
    return false;
  };
}

/** Port probes and clients that gave up are no fault, so they stay out of the log. Discards what the peer has sent. */
async function hasClosed(socket: Socket): Promise<boolean> {
  if (socket.destroyed) return true;
  return await new Promise((resolve) => {
    const timer = setTimeout(resolve, CLOSE_MS, false);
    socket.resume().once("close", () => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}
