/**
 * Paces the sealed requests of a gateway, so that they cannot starve ordering (protocol section 2, "Sealed requests").
 *
 * Invariants:
 * 1. Each request costs `REQUEST_MS`, and its bytes and those of its answer cost time at `BYTES_PER_MS`. One that
 *    blocks the event loop for longer costs `BLOCKED_TIMES` that time instead of `REQUEST_MS`. A request begins only
 *    while the costs so far are less than `BURST_MS` ahead of the clock.
 * 2. Clients are served round-robin, and each has at most `SEALED_PER_CONNECTION_MAX` requests in progress.
 * 3. At most `WAITING_MAX` requests wait. Then the client with the most loses its newest one, which is answered "busy".
 *    An administrator wins a tie, so many clients together cannot crowd it out.
 */

import { copyOf, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { SEALED_PER_CONNECTION_MAX } from "../../../protocol/base/limits.ts";
import { TokenBucket } from "../../../protocol/base/token-bucket.ts";
import {
  encodeSealedAnswer,
  type SealedAnswerFrame,
  type SealedFrame,
} from "../../../protocol/gateway/client-frames.ts";
import type { ClientConnection } from "../base/contract.ts";

/**
 * These costs are about three times what the event loop spends on the metrics, or on a chunk.
 */
export const REQUEST_MS = 20;
export const BYTES_PER_MS = 100_000;
export const BLOCKED_TIMES = 3;
export const BURST_MS = 500;
export const WAITING_MAX = 64;

export type SealedSender = Pick<ClientConnection, "account" | "send" | "turnedAway"> & {
  readonly closed: boolean;
  readonly administers: boolean;
};

export interface SessionTime {
  /** A monotonic clock. */
  nowMs(): number;
  /** Repeats `run` until the returned function is called. */
  every(periodMs: number, run: () => void): () => void;
}

interface Waiting {
  readonly sender: SealedSender;
  readonly id: number;
  readonly message: Uint8Array;
}

export class SealedQueue {
  readonly #answer: (message: Uint8Array) => Promise<Uint8Array | null>;
  readonly #time: SessionTime;
  /** In round-robin order. No list is empty. */
  readonly #waiting = new Map<Digest, Waiting[]>();
  readonly #running = new Map<Digest, number>();
  readonly #unanswered = new WeakMap<SealedSender, number>();
  readonly #bucket = new TokenBucket(BURST_MS);
  #endPause: (() => void) | null = null;

  constructor(answer: (message: Uint8Array) => Promise<Uint8Array | null>, time: SessionTime) {
    this.#answer = answer;
    this.#time = time;
  }

  /** False if the connection has too many unanswered requests. */
  add(sender: SealedSender, { id, message }: SealedFrame): boolean {
    const unanswered = this.#unanswered.get(sender) ?? 0;
    if (unanswered >= SEALED_PER_CONNECTION_MAX) return false;
    this.#unanswered.set(sender, unanswered + 1);
    const own = this.#waiting.getOrInsert(sender.account, []);
    own.push({ sender, id, message: copyOf(message) });
    this.#shed(own);
    this.#begin();
    return true;
  }

  close(): void {
    this.#waiting.clear();
    this.#endPause?.();
  }

  /** Over the limit, drops a request of the client with the longest queue, or of `own` in a tie. */
  #shed(own: Waiting[]): void {
    const weightOf = (list: Waiting[]): number => list.length - (list[0]?.sender.administers ? 0.5 : 0);
    let [count, longest] = [0, own];
    for (const list of this.#waiting.values()) {
      count += list.length;
      if (weightOf(list) > weightOf(longest)) longest = list;
    }
    const shed = count > WAITING_MAX ? longest.pop() : undefined;
    if (!shed) return;
    if (longest.length === 0) this.#waiting.delete(shed.sender.account);
    shed.sender.turnedAway(shed.message.length);
    this.#send(shed, { outcome: "busy", message: EMPTY });
  }

  #begin(): void {
    while (this.#endPause === null) {
      const client = this.#waiting.keys().find((id) => (this.#running.get(id) ?? 0) < SEALED_PER_CONNECTION_MAX);
      if (client === undefined) return;
      const overdraftMs = this.#bucket.overdraft(this.#time.nowMs());
      if (overdraftMs >= 0) this.#pause(overdraftMs + 1);
      else this.#serveClient(client);
    }
  }

  #pause(forMs: number): void {
    this.#endPause = this.#time.every(forMs, () => {
      this.#endPause?.();
      this.#endPause = null;
      this.#begin();
    });
  }

  #serveClient(client: Digest): void {
    const [next, ...rest] = this.#waiting.get(client) ?? [];
    this.#waiting.delete(client);
    if (rest.length > 0) this.#waiting.set(client, rest);
    if (next && !next.sender.closed) void this.#run(next);
  }

  async #run(request: Waiting): Promise<void> {
    const client = request.sender.account;
    this.#running.set(client, (this.#running.get(client) ?? 0) + 1);
    this.#pay(REQUEST_MS + request.message.length / BYTES_PER_MS);
    const sinceMs = this.#time.nowMs();
    const answering = this.#answer(request.message);
    this.#pay(Math.max(0, BLOCKED_TIMES * (this.#time.nowMs() - sinceMs) - REQUEST_MS));
    const message = await answering;
    this.#pay((message?.length ?? 0) / BYTES_PER_MS);
    const running = (this.#running.get(client) ?? 1) - 1;
    if (running > 0) this.#running.set(client, running);
    else this.#running.delete(client);
    this.#send(request, message ? { outcome: "answered", message } : { outcome: "unreadable", message: EMPTY });
    this.#begin();
  }

  #pay(costMs: number): void {
    this.#bucket.spend(costMs, this.#time.nowMs());
  }

  #send({ sender, id }: Waiting, answer: Pick<SealedAnswerFrame, "outcome" | "message">): void {
    this.#unanswered.set(sender, (this.#unanswered.get(sender) ?? 1) - 1);
    sender.send(encodeSealedAnswer({ id, ...answer }));
  }
}
