/** An in-memory store with heads signed by test replica keys: the source of mirrors in tests. */

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { onTestFinished } from "vitest";
import type { KeyChange } from "../../../../apps/mirror/follower.ts";
import { type Head, MirroredKeys } from "../../../../apps/mirror/mirrored-keys.ts";
import type { Answer } from "../../../../apps/mirror/public-server.ts";
import { answerOf, type Served } from "../../../../apps/mirror/routes.ts";
import { bytesOf, prefixEnd, utf8 } from "../../../../protocol/base/bytes.ts";
import type { TreeNote } from "../../../../protocol/proofs/note.ts";
import type { LeafEntry } from "../../../../protocol/proofs/proof-write.ts";
import { signedNoteText } from "../../../../protocol/proofs/receipt.ts";
import { Tree } from "../../../../protocol/proofs/tree.ts";
import { leafHash } from "../../../../protocol/proofs/tree-hashes.ts";
import { Notary, WRITER } from "../../protocol/proofs/notary.ts";
import { crypto } from "../../protocol/view-fixture.ts";

export interface Forgery extends Partial<TreeNote> {
  readonly signers?: readonly number[];
}

/** Keys and values are latin1 strings. */
export class SignedStore {
  readonly notary = new Notary();
  readonly prefix: string;
  readonly changes: KeyChange[] = [];
  revision = 0;

  constructor(entries: Readonly<Record<string, string>> = {}, prefix = "pub/") {
    this.prefix = prefix;
    this.write(entries);
  }

  /** One revision. Null deletes a key. */
  write(values: Readonly<Record<string, string | null>>): bigint {
    const before = this.at(this.revision);
    const [revision, timeMs] = [++this.revision, Date.now()];
    for (const [key, text] of Object.entries(values)) {
      const { createRevision = revision, version = 0 } = before.get(key) ?? {};
      const value = bytesOf(text ?? "");
      const record = { createRevision, modRevision: revision, version: version + 1, timeMs, writer: WRITER };
      const entry = text === null ? null : { ...record, value, valueHash: crypto.sha256(value) };
      this.changes.push({ key, revision, timeMs, entry });
    }
    return BigInt(revision);
  }

  at(revision: number): Map<string, LeafEntry> {
    const entries = new Map<string, LeafEntry>();
    for (const { key, entry } of this.changes.filter((change) => change.revision <= revision)) {
      if (entry && key.startsWith(this.prefix)) entries.set(key, entry);
      else entries.delete(key);
    }
    return entries;
  }

  head({ signers, ...forged }: Forgery = {}): Head {
    const { revision = this.revision, timeMs = Date.now() } = forged;
    const tree = new Tree(crypto);
    for (const [key, entry] of this.at(revision)) tree.set(key, leafHash(crypto, key, entry));
    const ranges = [{ from: this.prefix, to: prefixEnd(this.prefix) }];
    const root = tree.root();
    const note: TreeNote = { ...this.notary.header(), kind: "tree", ranges, revision, timeMs, root, ...forged };
    const signed = utf8(signedNoteText(this.notary.sign(note, signers)));
    return { revision, timeMs, view: note.view, root, signed, views: this.notary.views, madeAt: performance.now() };
  }

  /** A mirror frozen at the current state. */
  served(forged: Forgery = {}): Served {
    const keys = new MirroredKeys(crypto);
    const head = this.head(forged);
    for (const [key, entry] of this.at(head.revision)) keys.stage(key, entry);
    if (!keys.adopt(head)) throw new Error("the keys do not fit the head");
    return { keys, prefix: this.prefix, everyMs: 5_000, problem: null };
  }

  mirror(forged: Forgery = {}): (target: string) => Answer {
    const served = this.served(forged);
    return (target) => answerOf(served, target);
  }
}

export interface Site {
  readonly url: string;
  readonly asked: string[];
  /** Returns nothing if it has used `response` itself. */
  answer: (target: string, response: ServerResponse) => Pick<Answer, "status" | "body"> | undefined;
}

/** An HTTP server with scripted responses, closed when the test ends. */
export async function site(answer: Site["answer"]): Promise<Site> {
  const server = createServer({ maxHeaderSize: 32 * 1024 }, ({ url = "" }, response) => {
    made.asked.push(url);
    const answered = made.answer(url, response);
    if (answered) response.writeHead(answered.status).end(answered.body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const made: Site = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, asked: [], answer };
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return made;
}
