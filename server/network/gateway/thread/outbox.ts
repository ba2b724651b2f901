/**
 * Batches the thread's events for the event loop, one message at a time, so messages grow under load. If too many
 * events wait, the thread blocks and reads no socket. This backpressure bounds the memory.
 */
import { type Events, LOOP, Records } from "./records.ts";

/** At these limits the thread blocks until the event loop takes the records. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024;
export const WAITING_RECORDS_MAX = 4_096;

export class Outbox {
  readonly #loop: Int32Array;
  readonly #post: (events: Events) => void;
  readonly #records = new Records();
  #counters: Int32Array[] = [];
  #faults: (readonly [string, string])[] = [];
  #full = 0;
  #due = false;

  constructor(loop: Int32Array, post: (events: Events) => void) {
    this.#loop = loop;
    this.#post = post;
  }

  /**
   * `bytes` must not change afterwards. `counter` is only for `opened` records. Returns true if a limit was reached and
   * the records were sent.
   */
  add(kind: number, connection: number, bytes?: Uint8Array, counter?: Int32Array): boolean {
    this.#records.add(kind, connection, bytes);
    if (counter) this.#counters.push(counter);
    return this.#added();
  }

  full(): void {
    this.#full++;
    this.#added();
  }

  fault(code: string, remote: string): void {
    this.#faults.push([code, remote]);
    this.#added();
  }

  get #count(): number {
    return this.#records.count + this.#faults.length + this.#full;
  }

  #added(): boolean {
    if (this.#records.bytes >= WAITING_BYTES_MAX || this.#count >= WAITING_RECORDS_MAX) {
      while (Atomics.load(this.#loop, 0) === LOOP.busy) Atomics.wait(this.#loop, 0, LOOP.busy);
      this.#send();
      return true;
    }
    if (!this.#due) setImmediate(this.#offer);
    this.#due = true;
    return false;
  }

  readonly #offer = (): void => {
    const waiting = Atomics.waitAsync(this.#loop, 0, LOOP.busy);
    if (waiting.async) {
      void waiting.value.then(this.#offer);
      return;
    }
    this.#due = false;
    if (this.#count > 0) this.#send();
  };

  #send(): void {
    Atomics.compareExchange(this.#loop, 0, LOOP.ready, LOOP.busy);
    const [counters, faults, full] = [this.#counters, this.#faults, this.#full];
    this.#counters = [];
    this.#faults = [];
    this.#full = 0;
    this.#post({ type: "events", records: this.#records.take(), counters, faults, full });
  }
}
