/**
 * Collects the events of the gateway's thread, and sends them to the event loop. The event loop gets the next message only after it has
 * handled the last one. So under high load each message contains more events. If too many events wait, the whole thread waits. It then
 * reads nothing from its sockets, and TCP slows the clients down. So the memory for events is bounded.
 */
import { type Events, LOOP, Records } from "./records.ts";

/** When the waiting records reach one of these limits, the thread stops until the event loop can take them. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024;
export const WAITING_RECORDS_MAX = 4_096;

export class Outbox {
  readonly #loop: Int32Array;
  readonly #post: (events: Events) => void;
  readonly #records = new Records();
  #counters: Int32Array[] = [];
  #faults: (readonly [string, string])[] = [];
  #full = 0;
  /** True while a call of `#offer` is planned. */
  #due = false;

  /** `loop` is the state of the event loop (`LOOP`). */
  constructor(loop: Int32Array, post: (events: Events) => void) {
    this.#loop = loop;
    this.#post = post;
  }

  /**
   * `bytes` must not change after this call. `counter` belongs to an `opened` record. Returns true if a limit was reached, so that the
   * records were sent during this call.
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
