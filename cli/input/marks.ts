/** The marks by which a reader knows that an export or a dump is whole (decision 107). */
import { createHash } from "node:crypto";
import { bytesField } from "../../protocol/base/bytes.ts";

const SUM_BYTES = 6;

export const addSums = (a: number, b: number): number => (a + b) % 2 ** (8 * SUM_BYTES);

export function hashOf(what: "prefix" | "key", bytes: Uint8Array): number {
  return createHash("sha256").update(what).update(bytes).digest().readUIntBE(0, SUM_BYTES);
}

/** The marks around the keys with a prefix. */
export class Marks {
  readonly opening: object;
  #exportedKeys = 0;
  #keysSum: number;

  constructor(prefix: Uint8Array) {
    const { key: exportOf, keyBase64: exportOfBase64 } = bytesField("key", prefix);
    this.opening = { exportOf, exportOfBase64 };
    this.#keysSum = hashOf("prefix", prefix);
  }

  add(key: Uint8Array): void {
    this.#exportedKeys++;
    this.#keysSum = addSums(this.#keysSum, hashOf("key", key));
  }

  get closing(): object {
    return { exportedKeys: this.#exportedKeys, keysSum: this.#keysSum };
  }
}
