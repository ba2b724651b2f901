/**
 * Rejects entries that no correct replica writes (docs/internals/snapshot-format.md, "Standing"). A forged state could
 * otherwise list one client but grant rights to another, or contain a counter whose overflow halts every replica of the
 * new cluster.
 */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX, RAISED_REVISION_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import type { SnapshotContents } from "./contents.ts";
import { snapshotInvalid } from "./file.ts";

/**
 * The largest counter value accepted. No real cluster reaches it, even after the highest `raiseRevision`, and it leaves
 * a quarter of all safe integers as headroom.
 */
const COUNTER_MAX = RAISED_REVISION_MAX + 2 ** 51;
const SHOWN_KEY_BYTES = 32;

/** `revision` is the store's. Reads every value. @throws QuorateError SNAPSHOT_INVALID */
export function requirePossible(crypto: Crypto, contents: SnapshotContents, revision: number): void {
  const forged = (why: string): Error => snapshotInvalid(`it is forged: ${why}; use another snapshot`);
  if (revision > COUNTER_MAX) throw forged(`no cluster can reach revision ${revision}`);
  for (const client of contents.clients) {
    if (client.type !== "granted" || clientIdOf(crypto, publicKeysFrom(client.keys)) === latin1(client.id)) continue;
    throw forged(`the grant of client ${hex(client.id)} has the keys of another client`);
  }
  for (const [key, entry] of contents.keys()) {
    const isCounted = entry.createRevision <= revision && entry.version <= COUNTER_MAX;
    if (isCounted && key.length <= KEY_BYTES_MAX && entry.value().length <= VALUE_BYTES_MAX) continue;
    const what = isCounted ? "size" : "revision or version";
    throw forged(
      `the key that begins with the bytes ${hex(bytesOf(key.slice(0, SHOWN_KEY_BYTES)))} has an impossible ${what}`,
    );
  }
}
