/**
 * Triggers early garbage collection while the replica fetches or loads a state, or is far behind. Otherwise V8 lets
 * garbage pile up to the heap limit. Clients hardly notice, because the other replicas serve them. Large reads also
 * trigger it: their buffers are off-heap, so V8 otherwise frees them only in frequent full collections.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Bytes of received messages between two collections. */
const BYTES = 64 * 1024 * 1024;
/**
 * Bytes of large results between two collections of the young generation. A result is copied into three to five
 * buffers.
 */
const READ_BYTES = 4 * 1024 * 1024;
const LARGE_BYTES_MIN = 64 * 1024;

type Collect = (options?: { readonly type: "minor" }) => void;

export class GcTrigger {
  readonly #collect: Collect;
  #bytes = 0;
  #readBytes = 0;

  constructor() {
    setFlagsFromString("--expose-gc");
    this.#collect = runInNewContext("gc") as Collect;
    setFlagsFromString("--no-expose-gc");
  }

  passed(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= BYTES) this.collect();
  }

  read(bytes: number): void {
    if (bytes < LARGE_BYTES_MIN) return;
    this.#readBytes += bytes;
    if (this.#readBytes < READ_BYTES) return;
    this.#readBytes = 0;
    this.#collect({ type: "minor" });
  }

  collect(): void {
    this.#bytes = 0;
    this.#collect();
  }
}
