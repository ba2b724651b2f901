/**
 * Limits how often this replica answers BUSY (protocol section 8). To send a BUSY, the replica must compute a hash and a MAC, and
 * send a frame. If every rejected request got a BUSY, too little time would be left for the accepted requests. One BUSY is enough to make a
 * client pause.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { BUSY_MAX, BUSY_PER_CLIENT_MAX, BUSY_WINDOW_US } from "../../protocol/base/limits.ts";

export class BusyAllowance {
  readonly #said = new Map<Digest, number>();
  #total = 0;
  #window = -1;

  /** Returns true if this client may get a BUSY now, and counts it. */
  takes(client: Digest, nowUs: number): boolean {
    const window = Math.floor(nowUs / BUSY_WINDOW_US);
    if (window !== this.#window) {
      this.#window = window;
      this.#said.clear();
      this.#total = 0;
    }
    const said = this.#said.get(client) ?? 0;
    if (said >= BUSY_PER_CLIENT_MAX || this.#total >= BUSY_MAX) return false;
    this.#said.set(client, said + 1);
    this.#total++;
    return true;
  }
}
