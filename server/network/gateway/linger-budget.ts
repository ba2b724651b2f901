/**
 * Bounds the unread replies of connections that the gateway has closed. A close frame waits behind them, so the
 * WebSocket library keeps them after the session has stopped counting them. A connection that does not fit is cut.
 */

/** `ws` waits this long for the client's close frame. uWebSockets.js does not report when it frees a queue. */
export const LINGER_MS = 30_000;
export const LINGER_BYTES_MAX = 8 * 1024 * 1024;
/** Always allowed, so that slow readers cannot keep other clients from learning why they were disconnected. */
const FREE_BYTES = 16 * 1024;

export class LingerBudget {
  #bytes = 0;
  #freedAtMs = 0;

  /** Whether a connection may keep this queue while it closes. */
  admit(queuedBytes: number, nowMs: number = performance.now()): boolean {
    if (queuedBytes <= FREE_BYTES) return true;
    if (nowMs >= this.#freedAtMs) this.#bytes = 0;
    if (this.#bytes + queuedBytes > LINGER_BYTES_MAX) return false;
    this.#bytes += queuedBytes;
    this.#freedAtMs = nowMs + LINGER_MS;
    return true;
  }
}
