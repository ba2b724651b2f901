/**
 * A token bucket per client for costly requests that execution does not meter: replayed statements and RESOLVEs, and
 * statements with invalid signatures (protocol section 8, "Replays and forbidden requests").
 */
import type { Digest } from "../../protocol/base/bytes.ts";

const INTERVAL_US = 250_000;
const BURST = 8;

export class Repetitions {
  /** When each bucket is full again, least recently used first. */
  readonly #fullUs = new Map<Digest, number>();

  allows(client: Digest, nowUs: number): boolean {
    return (this.#fullUs.get(client) ?? nowUs) - nowUs <= (BURST - 1) * INTERVAL_US;
  }

  spend(client: Digest, nowUs: number): void {
    const fullUs = Math.max(nowUs, this.#fullUs.get(client) ?? nowUs) + INTERVAL_US;
    this.#fullUs.delete(client);
    for (const [oldest, atUs] of this.#fullUs) {
      if (atUs > nowUs) break;
      this.#fullUs.delete(oldest);
    }
    this.#fullUs.set(client, fullUs);
  }
}
