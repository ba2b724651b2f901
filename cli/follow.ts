/**
 * Finds the current view before a command asks the members. This is necessary because the cluster file may be old, and the file with newer
 * views beside it may be missing. Any connected replica can send the view links to newer views, and each view link contains its own proof.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ChannelEvents, Transport } from "../client/ports.ts";
import { QuorateError } from "../protocol/errors.ts";
import type { ClusterChoice, Globals } from "./globals.ts";
import type { Io } from "./io.ts";
import { knownMembers, viewStoreOf } from "./session.ts";

/** For at most this many milliseconds, `kv` looks for a replica that knows newer views. */
const FOLLOW_MS = 2_000;

/**
 * Follows the chain of views up to the current view, and saves new views beside the cluster file. If no replica answers, nothing changes,
 * and the next request reports the problem.
 */
export async function followViews(globals: Globals, io: Io, cluster: ClusterChoice): Promise<void> {
  const { connect, newIdentity } = await import("../client/index.ts");
  const { wsTransport } = await import("../client/transport-ws.ts");
  const key = globals.identity ?? join(dirname(cluster.path), "client.key");
  const members = await knownMembers(cluster);
  const nobody = new AbortController();
  try {
    const kv = await connect({
      cluster: cluster.file,
      identity: existsSync(key) ? key : newIdentity(),
      views: viewStoreOf(cluster),
      transport: watched(io.network?.transport ?? wsTransport, members.length, () => nobody.abort()),
      timeoutMs: FOLLOW_MS,
      consistency: "local",
      signal: nobody.signal,
    });
    await kv.close();
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
  }
}

/**
 * Returns a transport that counts its channels. The transport calls `nobody` if `most` channels have ended and none of them has received a
 * frame: then no replica can be reached.
 */
function watched(transport: Transport, most: number, nobody: () => void): Transport {
  let failed = 0;
  let heard = false;
  const watching = (events: ChannelEvents): ChannelEvents => ({
    onFrame: (bytes) => {
      heard = true;
      events.onFrame(bytes);
    },
    onClosed: (closed) => {
      events.onClosed(closed);
      if (++failed >= most && !heard) nobody();
    },
  });
  return { open: (member, events) => transport.open(member, watching(events)) };
}
