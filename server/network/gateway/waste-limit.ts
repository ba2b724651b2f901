/**
 * A token bucket for the frames of an account that bring no request into the replica: refused requests, abandoned
 * uploads and control frames (protocol section 8, "Floods"). The WebSocket libraries read every socket before they
 * yield, so a thousand connections could hold the event loop for seconds before the flood guard has judged them.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { REQUEST_COST } from "../../../protocol/base/limits.ts";
import { requestCost } from "../../consensus/queue/admission.ts";

/** 16,384 short frames or 64 MiB at once, and then 16,000 frames or about 64 MB a second. */
const WASTE_BURST_COST = 16_384 * REQUEST_COST;
const COST_PER_MS = 16 * REQUEST_COST;

export class WasteLimit {
  /** When each bucket is full again. */
  readonly #fullMs = new Map<Digest, number>();

  /** False if the bucket is empty. */
  tryTake(sender: Digest, bytes: number, nowMs: number): boolean {
    const fullMs = Math.max(nowMs, this.#fullMs.get(sender) ?? nowMs) + requestCost(bytes, 0) / COST_PER_MS;
    if (fullMs - nowMs > WASTE_BURST_COST / COST_PER_MS) return false;
    this.#fullMs.set(sender, fullMs);
    return true;
  }

  /** Forgets the full buckets. */
  expire(nowMs: number): void {
    for (const [sender, fullMs] of this.#fullMs) if (fullMs <= nowMs) this.#fullMs.delete(sender);
  }
}
