/**
 * Limits how often BUSY is sent (protocol section 8). Each costs a hash, a MAC and a frame, so one for every rejected
 * request would starve the accepted ones. One is enough to make a client pause.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { BUSY_MAX, BUSY_PER_CLIENT_MAX, BUSY_WINDOW_US } from "../../protocol/base/limits.ts";

export class BusyAllowance {
  readonly #sentByClient = new Map<Digest, number>();
  #total = 0;
  #window = -1;

  /** Counts a BUSY for this client; false if it may not get one now. */
  tryTake(client: Digest, nowUs: number): boolean {
    const window = Math.floor(nowUs / BUSY_WINDOW_US);
    if (window !== this.#window) {
      this.#window = window;
      this.#sentByClient.clear();
      this.#total = 0;
    }
    const sent = this.#sentByClient.get(client) ?? 0;
    if (sent >= BUSY_PER_CLIENT_MAX || this.#total >= BUSY_MAX) return false;
    this.#sentByClient.set(client, sent + 1);
    this.#total++;
    return true;
  }
}
