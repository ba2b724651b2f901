/** Seeded replacements for `randomBytes` and `Math.random`. The runner restarts the stream for each file and test. */
import { type Cipheriv, createCipheriv, createHash } from "node:crypto";
import { SEED } from "./soak.ts";

let stream: Cipheriv;

export function reseed(name: string): void {
  stream = createCipheriv("aes-256-ctr", createHash("sha256").update(`${SEED} ${name}`).digest(), Buffer.alloc(16));
}

export function randomBytes(count: number): Buffer {
  return stream.update(Buffer.alloc(count));
}

export function random(): number {
  return randomBytes(4).readUInt32BE() / 2 ** 32;
}

reseed("");
