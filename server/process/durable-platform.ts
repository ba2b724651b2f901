/** Keeps a production replica off a platform on which an acknowledged write would not survive a power failure. */
import { isLoopback } from "../../platform/this-machine.ts";
import { QuorateError } from "../../protocol/base/errors.ts";

/**
 * On macOS, LevelDB's fsync does not flush the disk's cache. A cluster on loopback is for development.
 * @throws QuorateError CONFIG_INVALID
 */
export function requireDurablePlatform(
  members: readonly { readonly host: string }[],
  platform: NodeJS.Platform = process.platform,
): void {
  const remote = platform === "darwin" && members.find(({ host }) => !isLoopback(host));
  if (!remote) return;
  const why = "on macOS, a power failure can lose acknowledged writes, so all members must be on loopback";
  throw new QuorateError("CONFIG_INVALID", `${why}, but one is at ${remote.host}; run this replica on Linux`);
}
