/**
 * The keys at every revision, with their stamps, as the decided log made them. Of the product's store it takes only
 * which key got which value: writers, times, versions and the past are kept here, and nothing is ever compacted.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { NotedPut, NoteEntry } from "../../../protocol/proofs/note.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { fastCrypto } from "../fast-crypto.ts";
import type { ExecutedChange, ReplayedBatch, ReplayListener } from "./replay.ts";

interface Change {
  readonly key: string;
  readonly revision: number;
  readonly valueHash: Digest | null;
  readonly client: Digest | null;
}

export class DecidedStore implements ReplayListener {
  /** Of the newest batch. */
  agreedMs = 0;
  /** By key, oldest first. Of a key that one revision changes twice, only the last change. */
  readonly #changes = new Map<string, NoteEntry[]>();
  /** By revision: the batch that made it. */
  readonly #made = [{ instance: 0, timeMs: 0 }];
  #inBatch: Change[] = [];

  get revision(): number {
    return this.#made.length - 1;
  }

  made(revision: number): { readonly instance: number; readonly timeMs: number } | undefined {
    return this.#made[revision];
  }

  changed({ key, revision, version, by }: ExecutedChange): void {
    const valueHash = version && fastCrypto.sha256(version.value());
    this.#inBatch.push({ key, revision, valueHash, client: by?.client ?? null });
  }

  batchEnded({ instance, timestampMs, level = 0 }: ReplayedBatch): void {
    this.agreedMs = timestampMs;
    const stamped = level >= LEVEL_6;
    for (const { key, revision, valueHash, client } of this.#inBatch) {
      this.#made[revision] = { instance, timeMs: timestampMs };
      const changes = this.#changes.get(key) ?? [];
      this.#changes.set(key, changes);
      const last = changes.at(-1);
      if (last?.modRevision === revision) changes.pop();
      const change = { key, modRevision: revision, timeMs: stamped ? timestampMs : 0, writer: stamped ? client : null };
      const { createRevision, version } = last?.type === "put" ? last : { createRevision: revision, version: 0 };
      if (valueHash === null) changes.push({ type: "delete", ...change });
      else changes.push({ type: "put", createRevision, version: version + 1, valueHash, ...change });
    }
    this.#inBatch = [];
  }

  /** In ascending order. */
  keys(ranges: readonly KeyRange[], revision: number): NotedPut[] {
    return this.#within(ranges)
      .map((changes) => changes.findLast(({ modRevision }) => modRevision <= revision))
      .filter((last) => last?.type === "put");
  }

  /** By revision, and then by key. */
  changes(ranges: readonly KeyRange[], { after, revision }: { after: number; revision: number }): NoteEntry[] {
    return this.#within(ranges)
      .flatMap((changes) => changes.filter(({ modRevision }) => modRevision > after && modRevision <= revision))
      .sort((a, b) => a.modRevision - b.modRevision);
  }

  #within(ranges: readonly KeyRange[]): NoteEntry[][] {
    const keys = [...this.#changes.keys()].filter((key) =>
      ranges.some(({ from, to }) => from <= key && (to === null || key < to)),
    );
    return keys.sort().map((key) => this.#changes.get(key) ?? []);
  }
}
