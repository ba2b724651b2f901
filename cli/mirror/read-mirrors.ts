/**
 * Reads from mirrors for a command, using only the cluster file. Verified views are stored next to that file, so that
 * later commands reject the keys of earlier views.
 */
import { bytes } from "../../client/base/codecs.ts";
import { viewStoreOf } from "../../client/files/known-cluster.ts";
import { Mirror } from "../../client/proofs/mirror.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { damagedViewsText } from "../snapshot/text.ts";
import { knownViews } from "../snapshot/verified.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { oneLine } from "../terminal/text.ts";
import type { FromMirrors } from "./read-options.ts";

export async function withMirrors<T>(
  globals: Globals,
  io: Io,
  { mirror: urls = [], maxAge, minRevision }: FromMirrors,
  use: (mirror: Mirror<Uint8Array>) => Promise<T>,
): Promise<T> {
  const cluster = chooseCluster(globals);
  const known = await knownViews(cluster);
  if (known.damaged) throw usageError(damagedViewsText(known));
  const { genesis } = clusterOf(nodeCrypto, cluster.file);
  const slow = new Set<string>();
  const mirror = new Mirror(
    { crypto: nodeCrypto, genesis, chain: known.chain },
    {
      urls,
      maxAgeMs: maxAge,
      minRevision,
      timeoutMs: globals.timeout,
      codec: bytes,
      onFault: ({ url, code, message }) => writeErr(io, `kv: warning: mirror ${url}: ${oneLine(message)} [${code}]\n`),
      onLag(lagMs, url) {
        if (!slow.has(url)) writeErr(io, `kv: warning: mirror ${url} is slow: its answers are ${lagMs} ms late\n`);
        slow.add(url);
      },
    },
  );
  const before = mirror.views;
  try {
    return await use(mirror);
  } finally {
    const { views } = mirror;
    try {
      if (views.length > before.length) await viewStoreOf(cluster).save(views);
    } catch {
      // The folder may be read-only. The views can be fetched again.
    }
  }
}
