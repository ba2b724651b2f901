/** A round-robin queue: FIFO for each client, one item per round. A client that sends too much delays only itself. */
import type { Digest } from "../../../protocol/base/bytes.ts";

export class FairQueue<T> {
  readonly #lines = new Map<Digest, T[]>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(client: Digest, item: T): void {
    this.#size++;
    const line = this.#lines.get(client);
    if (line) line.push(item);
    else this.#lines.set(client, [item]);
  }

  /** Takes nothing if the next item does not fit. */
  take(fits: (item: T) => boolean): T | undefined {
    for (const [client, line] of this.#lines) {
      const item = line[0] as T;
      if (!fits(item)) return undefined;
      line.shift();
      this.#size--;
      if (line.length === 0) this.#lines.delete(client);
      else if (this.#lines.size > 1) {
        this.#lines.delete(client);
        this.#lines.set(client, line);
      }
      return item;
    }
    return undefined;
  }

  clear(): void {
    this.#lines.clear();
    this.#size = 0;
  }
}
