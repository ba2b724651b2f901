/**
 * Limits the bytes of a session's ordered requests that are in flight (protocol section 3, "Bytes in flight"). If a client sends
 * more than the replicas can order in a second, they answer BUSY. The client then sends its large requests to all replicas, which makes
 * them even slower. So the limit follows the time that answers take, and further commands wait in the client, where they cost nothing.
 *
 * Guarantee: the limit is always between `BYTES_MIN` and `IN_FLIGHT_BYTES_MAX`. So it never delays a client that sends little.
 */
const KIB = 1_024;
const BYTES_MIN = 256 * KIB;
export const IN_FLIGHT_BYTES_MAX = 16 * KIB * KIB;
const REQUEST_BYTES_MAX = KIB * KIB;
/**
 * An answer is *slow* if it takes this many milliseconds longer than the quickest recent answer, or longer than `SLOW_MS_MAX`. That is less
 * than the second after which replicas answer BUSY.
 */
const WAIT_MS_MAX = 250;
const SLOW_MS_MAX = 750;
/** The quickest answer is forgotten after about this many answers, because the network may have become slower. */
const QUICKEST_KEPT = 1_024;

export class ByteWindow {
  #bytes = BYTES_MIN;
  #quickestMs = Number.POSITIVE_INFINITY;

  /** The client sends no further write while at least this many bytes are in flight. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The limit for the commands of one request. Two requests fit into the window, so one can travel while the other one is ordered. */
  get requestBytes(): number {
    return Math.min(REQUEST_BYTES_MAX, this.#bytes / 2);
  }

  /**
   * Call this when a request of this many `bytes` got its answer. `inFlight` includes these bytes. If all answers are slow, the limit is
   * halved within one round trip. If they are quick, it grows by a half, but only as long as the client makes use of it.
   */
  answered(latencyMs: number, bytes: number, inFlight: number): void {
    const quickestMs = Math.min(this.#quickestMs, latencyMs);
    this.#quickestMs = quickestMs + (latencyMs - quickestMs) / QUICKEST_KEPT;
    const slow = latencyMs > Math.min(quickestMs + WAIT_MS_MAX, SLOW_MS_MAX);
    if (slow) this.#bytes = Math.max(BYTES_MIN, this.#bytes - bytes / 2);
    else if (2 * inFlight > this.#bytes) this.#bytes = Math.min(IN_FLIGHT_BYTES_MAX, this.#bytes + bytes / 2);
  }
}
