/** Queues the commands of one lane, and bundles them in order into requests (protocol section 3). */
import { assert } from "../../protocol/base/errors.ts";
import {
  CACHED_REPLY_BYTES_MAX,
  REQUEST_BYTES_MAX,
  REQUEST_COMMANDS_MAX,
  REQUEST_RESULTS_BYTES_MAX,
} from "../../protocol/base/limits.ts";
import { createList } from "../base/short-lived-list.ts";
import type { Call, Lane } from "./call.ts";
import type { Timeouts } from "./timeouts.ts";

const HEADER_BYTES = 256;
/** Size of a put or cas result, with its length prefix. */
const WRITTEN_BYTES_MAX = 48;
const BUNDLE_COMMANDS_MAX = 1_024;
const READ_BUNDLE_BYTES_TARGET = 1024 * 1024;
const SMALL_RESULT_BYTES = 1_024;
/** One bad command can get a whole request refused. So after a refusal, this many commands are sent one per request. */
const ALONE = 1_000;
const FIRST_RESULT_BYTES = 256;
const SPLIT_PARTS = 4;
/** How long bundles are not split after replicas have declined a single read. */
const UNSPLIT_MS = 10_000;

assert(BUNDLE_COMMANDS_MAX <= REQUEST_COMMANDS_MAX, "a bundle fits a request");
assert(BUNDLE_COMMANDS_MAX * WRITTEN_BYTES_MAX < CACHED_REPLY_BYTES_MAX, "a bundle's write results stay cached");

/** A command of this size fills a whole request. */
export const COMMAND_BYTES_MAX = REQUEST_BYTES_MAX - HEADER_BYTES;

export class LaneQueue {
  readonly #lane: Lane;
  #calls: Call[] = [];
  #head = 0;
  #bytes = 0;
  #timeoutAt = Number.POSITIVE_INFINITY;
  /** The estimated size of one result. */
  #resultBytes: number;
  #alone = 0;
  #splitsFrom = Number.NEGATIVE_INFINITY;

  constructor(lane: Lane) {
    this.#lane = lane;
    this.#resultBytes = lane === "write" ? WRITTEN_BYTES_MAX : FIRST_RESULT_BYTES;
  }

  get empty(): boolean {
    return this.#head === this.#calls.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The expected total size of these commands' results; 0 if they are small. */
  largeResultBytes(commands: number): number {
    return this.#resultBytes > SMALL_RESULT_BYTES ? commands * this.#resultBytes : 0;
  }

  push(call: Call): void {
    this.#calls.push(call);
    this.#bytes += call.command.length;
    if (call.timeoutAt < this.#timeoutAt) this.#timeoutAt = call.timeoutAt;
  }

  /**
   * Updates the estimate, which grows at once and shrinks slowly. It keeps a request's results near 1 MiB for reads,
   * and within the replicas' reply cache for writes.
   */
  observe(resultBytes: number): void {
    this.#resultBytes = Math.max(resultBytes, this.#resultBytes * 0.9);
  }

  /**
   * Prepares the calls of an unordered request that replicas have declined for smaller bundles, since their results
   * may not have fit into one reply. False if they must be ordered instead.
   */
  split(calls: readonly Call[], now: number): boolean {
    if (calls.length === 1) {
      // One result always fits, so the replicas have another reason, and splitting would only add round trips.
      this.#splitsFrom = now + UNSPLIT_MS;
      this.#resultBytes = FIRST_RESULT_BYTES;
    }
    if (now < this.#splitsFrom) return false;
    this.observe(REQUEST_RESULTS_BYTES_MAX / calls.length);
    for (const call of calls) call.bundleMax = Math.ceil(calls.length / SPLIT_PARTS);
    return true;
  }

  refused(): void {
    this.#alone = ALONE;
  }

  /**
   * The calls for the next request: at most `bytesMax`, unless the first alone is larger. Empty only if all waiting
   * calls are done.
   */
  take(bytesMax: number): Call[] {
    const bundle = createList<Call>();
    let bytes = 0;
    let countMax = this.#countMax;
    if (this.#alone > 0) this.#alone--;
    while (this.#head < this.#calls.length && bundle.length < countMax) {
      const call = this.#calls[this.#head] as Call;
      const size = call.command.length + 4;
      if (call.bundleMax > 0 && this.#lane === "query") countMax = Math.min(countMax, call.bundleMax);
      if (!call.done && bundle.length > 0) {
        if (bundle.length >= countMax || bytes + size > bytesMax || !alike(call, bundle[0])) break;
      }
      this.#head++;
      this.#bytes -= call.command.length;
      if (call.done) continue;
      bundle.push(call);
      bytes += size;
    }
    this.#shrink();
    return bundle;
  }

  expired(now: number, timeouts: Timeouts): Call[] {
    if (now < this.#timeoutAt) return [];
    const expired: Call[] = [];
    const left: Call[] = [];
    this.#timeoutAt = Number.POSITIVE_INFINITY;
    this.#bytes = 0;
    for (let at = this.#head; at < this.#calls.length; at++) {
      const call = this.#calls[at] as Call;
      if (call.done) continue;
      const end = timeouts.endOf(call);
      if (now >= end) {
        expired.push(call);
        continue;
      }
      left.push(call);
      this.#bytes += call.command.length;
      if (end < this.#timeoutAt) this.#timeoutAt = end;
    }
    this.#calls = left;
    this.#head = 0;
    return expired;
  }

  drain(): Call[] {
    const calls = this.#calls.slice(this.#head).filter((call) => !call.done);
    this.#calls = createList();
    this.#head = 0;
    this.#bytes = 0;
    return calls;
  }

  get #countMax(): number {
    if (this.#lane === "local" || this.#alone > 0) return 1;
    const write = this.#lane === "write";
    const fitting = Math.floor((write ? CACHED_REPLY_BYTES_MAX : READ_BUNDLE_BYTES_TARGET) / this.#resultBytes);
    return Math.min(BUNDLE_COMMANDS_MAX, Math.max(write ? 1 : 4, fitting));
  }

  #shrink(): void {
    if (this.#head === this.#calls.length) {
      this.#calls = createList();
      this.#head = 0;
      this.#timeoutAt = Number.POSITIVE_INFINITY;
    } else if (this.#head > 4_096) {
      this.#calls.splice(0, this.#head);
      this.#head = 0;
    }
  }
}

function alike(call: Call, first: Call | undefined): boolean {
  return call.deadlineMs === first?.deadlineMs && call.everybody === first.everybody;
}
