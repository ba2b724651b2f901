/**
 * Waiting creates no work (protocol section 8). On one connection between correct ends:
 * 1. Repeated messages take at most a tenth of the minimum rate.
 * 2. No request, batch or message of a leader change is repeated while its last copy is still queued.
 */
import type { Transport } from "../../../client/base/ports.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { decodeClientFrame, decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { MESSAGE_NUMBERS, type MessageType } from "../../../protocol/ordering/messages.ts";
import { BANDWIDTH_MBIT_MIN, linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import { COLLECTOR, decodeEnvelope } from "../../../protocol/ordering/request.ts";
import { observed } from "../altered-transport.ts";
import { Violation } from "../contract.ts";
import type { Scheduler } from "../scheduler.ts";

const SHARE = 1 / 10;
/** A burst may have the share of this time, and two of the largest messages. */
const BURST_S = 2;
const KEY_BYTES = 128;
const TYPES = new Map(Object.entries(MESSAGE_NUMBERS).map(([type, number]) => [number as number, type as MessageType]));
/** Heartbeats, whose number does not depend on a backlog. */
const PERIODIC: ReadonlySet<MessageType> = new Set(["STATUS", "CLOCK"]);
const ANSWERS: readonly string[] = ["REPLY", "COLLECTED_REPLY", "REQUEST_STATE"];
const QUEUED_ONCE: ReadonlySet<MessageType> = new Set(["FORWARD", "BATCH", "STOP", "STOPDATA", "SYNC"]);

function keyOf(bytes: Uint8Array): string {
  return `${bytes.length} ${latin1(bytes.subarray(0, KEY_BYTES))}${latin1(bytes.subarray(KEY_BYTES).subarray(-KEY_BYTES))}`;
}

/** A leaky bucket. */
class RepeatedBytes {
  readonly #scheduler: Scheduler;
  readonly #bytesPerS: number;
  #bytes = 0;
  #largest = 0;
  #atUs = 0;

  constructor(scheduler: Scheduler, bytesPerSMin: number) {
    this.#scheduler = scheduler;
    this.#bytesPerS = SHARE * bytesPerSMin;
  }

  add(bytes: number, what: string): void {
    const { nowUs } = this.#scheduler;
    this.#bytes = Math.max(0, this.#bytes - ((nowUs - this.#atUs) / 1e6) * this.#bytesPerS) + bytes;
    this.#largest = Math.max(this.#largest, bytes);
    this.#atUs = nowUs;
    if (this.#bytes > BURST_S * this.#bytesPerS + 2 * this.#largest)
      this.#scheduler.fail(new Violation("repetitions", `${what}: ${Math.round(this.#bytes)} bytes above the share`));
  }
}

export interface Sent {
  readonly payload: Uint8Array;
  /**
   * Positions in the stream: the end of this message, and of what has left the sender's queue. Null if flow control
   * holds it.
   */
  readonly stream: { readonly written: number; readonly left: number } | null;
}

/** Checks one direction of one connection between replicas. */
export class LinkRepetitions {
  readonly #scheduler: Scheduler;
  readonly #name: string;
  readonly #repeated: RepeatedBytes;
  readonly #copies = new Map<string, { readonly written: number; readonly mayBeRelayed: boolean }>();

  constructor(scheduler: Scheduler, name: string, bytesPerSMin: number) {
    this.#scheduler = scheduler;
    this.#name = name;
    this.#repeated = new RepeatedBytes(scheduler, bytesPerSMin);
  }

  /** A request that was relayed to the leader still has its first FORWARD to all. */
  sent({ payload, stream }: Sent, toLeader: boolean): void {
    const type = TYPES.get(payload[1] ?? 0);
    if (!type || PERIODIC.has(type)) return;
    const key = keyOf(payload);
    const last = this.#copies.get(key);
    this.#copies.set(key, { written: stream?.written ?? 0, mayBeRelayed: !last && toLeader && type === "FORWARD" });
    if (!last || last.mayBeRelayed) return;
    this.#repeated.add(payload.length, `${this.#name} repeats ${type}`);
    if (stream && last.written > stream.left && QUEUED_ONCE.has(type))
      this.#scheduler.fail(new Violation("repetitions", `${this.#name} queues a ${type} behind its copy`));
  }
}

/**
 * Checks the first rule for an SDK. A reply may show a refusal or a loss, so each request may be sent once more after
 * one.
 */
export function withRepetitionsChecked(transport: Transport, scheduler: Scheduler, n: number): Transport {
  let replies = 0;
  return {
    open(member, events) {
      const repeated = new RepeatedBytes(scheduler, linkBytesPerSMin({ bandwidthMbitMin: BANDWIDTH_MBIT_MIN }, { n }));
      const repliesAtSend = new Map<string, number>();
      const counting: Transport = {
        open: () =>
          transport.open(member, {
            onClosed: (closed) => events.onClosed(closed),
            onFrame(frame) {
              const decoded = decodeGatewayFrame(frame);
              if (!isRejection(decoded) && ANSWERS.includes(decoded.type)) replies++;
              events.onFrame(frame);
            },
          }),
      };
      return observed(counting, (frame) => {
        const decoded = decodeClientFrame(frame);
        if (isRejection(decoded) || decoded.type !== "REQUEST") return;
        // A request for the leader alone still has its first copy to all, which asks the leader for a reply of its own.
        if (decodeEnvelope(decoded.envelope).replier === COLLECTOR) return;
        const key = keyOf(decoded.request);
        if (repliesAtSend.get(key) === replies)
          repeated.add(frame.length, `a client repeats a request to ${member.id}`);
        repliesAtSend.set(key, replies);
      }).open(member, events);
    },
  };
}
