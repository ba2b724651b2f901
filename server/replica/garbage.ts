/**
 * Collects garbage early while the replica fetches or loads a state, or is far behind. V8 alone would let received
 * messages and the data of verification pile up to the heap's limit. Clients hardly notice: the others answer them.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Bytes of received messages between two collections. */
const BYTES = 64 * 1024 * 1024;

export class Garbage {
  readonly #collect: () => void;
  #bytes = 0;

  constructor() {
    setFlagsFromString("--expose-gc");
    this.#collect = runInNewContext("gc") as () => void;
    setFlagsFromString("--no-expose-gc");
  }

  passed(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= BYTES) this.collect();
  }

  collect(): void {
    this.#bytes = 0;
    this.#collect();
  }
}
