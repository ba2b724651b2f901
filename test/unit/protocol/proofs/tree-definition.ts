/** The tree and the bytes of its proofs as docs/reference/receipts.md defines them, without the product's code. */
import { createHash } from "node:crypto";
import type { LeafEntry } from "../../../../protocol/proofs/proof-write.ts";

export type Entries = ReadonlyMap<string, LeafEntry>;
export type Shape = { hash: Buffer; key: string } | { hash: Buffer; left: Shape; right: Shape };

const sha256 = (...parts: Uint8Array[]): Buffer => createHash("sha256").update(Buffer.concat(parts)).digest();
const bytes = (text: string): Buffer => Buffer.from(text, "latin1");
const bigEndian = (value: number, length: number): Buffer =>
  Buffer.from(value.toString(16).padStart(2 * length, "0"), "hex");

export function entryWith(value: string | Uint8Array, fields: Partial<LeafEntry> = {}): LeafEntry {
  const raw = typeof value === "string" ? bytes(value) : value;
  const record = { createRevision: 3, modRevision: 7, version: 2, timeMs: 1_798_000_000_000, writer: "w".repeat(32) };
  return { ...record, valueHash: sha256(raw).toString("latin1"), value: raw, ...fields };
}

function recordOf({ createRevision, modRevision, version, timeMs, writer, valueHash }: LeafEntry): Buffer {
  const numbers = [createRevision, modRevision, version, timeMs].map((number) => bigEndian(number, 8));
  return Buffer.concat([...numbers, writer === null ? Buffer.alloc(32) : bytes(writer), bytes(valueHash)]);
}

export function entryIn(entries: Entries, key: string): LeafEntry {
  const entry = entries.get(key);
  if (!entry) throw new Error(`no entry for ${JSON.stringify(key)}`);
  return entry;
}

const bitsOf = (key: string): string => [...bytes(key)].map((byte) => (256 + byte).toString(2)).join("");

/** `keys` must be sorted, and not empty. */
export function shapeOf(entries: Entries, keys = [...entries.keys()].sort()): Shape {
  const [key = ""] = keys;
  if (keys.length === 1) {
    const varint = key.length < 128 ? [key.length] : [128 + (key.length % 128), Math.floor(key.length / 128)];
    return { key, hash: sha256(Buffer.of(0, ...varint), bytes(key), Buffer.of(96), recordOf(entryIn(entries, key))) };
  }
  const [lowest, highest] = [bitsOf(key), bitsOf(keys.at(-1) ?? "")];
  const bit = [...highest].findIndex((digit, at) => digit !== (lowest[at] ?? "0"));
  const split = keys.findIndex((each) => bitsOf(each)[bit] === "1");
  const [left, right] = [shapeOf(entries, keys.slice(0, split)), shapeOf(entries, keys.slice(split))];
  return { left, right, hash: sha256(Buffer.of(1), left.hash, right.hash) };
}

export function rootOf(entries: Entries): string {
  return (entries.size === 0 ? sha256() : shapeOf(entries).hash).toString("latin1");
}

export const items = {
  hash: (hash: Uint8Array): Buffer => Buffer.concat([Buffer.of(1), hash]),
  neighbour: (key: string, entry: LeafEntry): Buffer =>
    Buffer.concat([Buffer.of(2), bigEndian(key.length, 2), bytes(key), recordOf(entry)]),
  entry: (key: string, entry: LeafEntry): Buffer =>
    Buffer.concat([
      Buffer.of(3),
      items.neighbour(key, entry).subarray(1),
      bigEndian(entry.value.length, 4),
      entry.value,
    ]),
  join: Buffer.of(4),
};

/** Every pruning of this subtree, that is, every proof with its root hash. */
export function pruningsOf(shape: Shape, entries: Entries): Buffer[] {
  const hidden = items.hash(shape.hash);
  if ("key" in shape) {
    const entry = entryIn(entries, shape.key);
    return [hidden, items.neighbour(shape.key, entry), items.entry(shape.key, entry)];
  }
  const rights = pruningsOf(shape.right, entries);
  const joined = pruningsOf(shape.left, entries).flatMap((left) =>
    rights.map((right) => Buffer.concat([left, right, items.join])),
  );
  return [hidden, ...joined];
}
