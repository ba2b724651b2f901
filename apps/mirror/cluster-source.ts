/** Fetches the entries, changes and signed tree heads of one prefix, as an ordinary client. */
import type { Entry } from "../../client/base/kv-types.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { collectNote } from "../../client/proofs/collect.ts";
import { signedNoteOf } from "../../client/proofs/receipts.ts";
import { fromHex, latin1, prefixEnd, utf8 } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { encodeChain } from "../../protocol/membership/view-chain.ts";
import type { LeafEntry } from "../../protocol/proofs/proof-write.ts";
import { signedNoteText } from "../../protocol/proofs/receipt.ts";
import type { Source } from "./follower.ts";

export function clusterSource(kv: Kv<Uint8Array>, prefix: Uint8Array): Source {
  const ranges = [{ from: latin1(prefix), to: prefixEnd(latin1(prefix)) }];
  return {
    async now(signal) {
      const { revision, timeMs } = await kv.now({ signal });
      return { revision: Number(revision), timeMs };
    },
    async page(after, signal) {
      const { entries, revision, continuation } = await kv.page({ prefix, continuation: after, stamps: true, signal });
      const leaves = entries.map((entry) => [latin1(entry.keyBytes), leafOf(entry)] as const);
      return { entries: leaves, revision: Number(revision), continuation };
    },
    async *changes(after, signal) {
      const fromRevision = BigInt(after + 1);
      for await (const change of kv.watch({ prefix, fromRevision, stamps: true, progress: true, signal })) {
        const revision = Number(change.revision);
        if (change.type === "progress") yield revision;
        else {
          const entry = change.type === "put" ? leafOf(change) : null;
          yield { key: latin1(change.keyBytes), revision, timeMs: change.timeMs ?? 0, entry };
        }
      }
    },
    async head(timeMs, signal) {
      const collected = await collectNote(kv.service, { kind: "tree", ranges, timeMs }, { signal });
      const { note, chain } = collected;
      assert(note.kind === "tree", "a quorum returns the requested kind of note");
      const signed = utf8(signedNoteText(signedNoteOf(nodeCrypto, collected)));
      const { revision, view, root } = note;
      return { revision, timeMs: note.timeMs, view, root, signed, views: encodeChain(chain) };
    },
  };
}

function leafOf({ createRevision, modRevision, version, timeMs, writer, value }: Entry<Uint8Array>): LeafEntry {
  return {
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
    version: Number(version),
    timeMs: timeMs ?? 0,
    writer: writer ? latin1(fromHex(writer)) : null,
    valueHash: nodeCrypto.sha256(value),
    value,
  };
}
