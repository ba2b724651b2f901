/** Counts keys, and names the first ones in a message. */
import { counted, printable } from "../terminal/text.ts";

const NAMED_MAX = 3;

export class NamedKeys {
  count = 0;
  readonly #first: string[] = [];
  readonly #noun: string;

  constructor(noun = "key") {
    this.#noun = noun;
  }

  get first(): string | undefined {
    return this.#first[0];
  }

  add(key: Uint8Array): void {
    if (this.count++ < NAMED_MAX) this.#first.push(printable(key.subarray(0, 100)));
  }

  toString(): string {
    const names = [...this.#first, ...(this.count > NAMED_MAX ? ["…"] : [])].join(", ");
    return `${counted(this.count, this.#noun)} (${names})`;
  }
}
