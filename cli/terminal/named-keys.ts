/** Counts keys, and names the first ones in a message. */
import { counted, printable } from "./text.ts";

export class NamedKeys {
  count = 0;
  readonly #first: string[] = [];
  readonly #noun: string;
  readonly #namedMax: number;

  constructor(noun = "key", namedMax = 3) {
    this.#noun = noun;
    this.#namedMax = namedMax;
  }

  add(key: Uint8Array): void {
    if (this.count++ < this.#namedMax) this.#first.push(printable(key.subarray(0, 100)));
  }

  toString(): string {
    const names = [...this.#first, ...(this.count > this.#namedMax ? ["…"] : [])].join(", ");
    return `${counted(this.count, this.#noun)} (${names})`;
  }
}

export function namedKeys(keys: Iterable<Uint8Array>, noun?: string): string {
  const named = new NamedKeys(noun);
  for (const key of keys) named.add(key);
  return `${named}`;
}
