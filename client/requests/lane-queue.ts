/**
 * Keeps the commands that wait to be sent, and bundles them into requests (protocol section 3). Commands keep the order in which
 * they were issued. All commands of one request have the same deadline. Either every replica sends the full results of all these commands,
 * or only one replica does. The number of commands in a request and their bytes are limited.
 */
import { assert } from "../../protocol/base/errors.ts";
import { CACHED_REPLY_BYTES_MAX, REQUEST_BYTES_MAX, REQUEST_COMMANDS_MAX } from "../../protocol/base/limits.ts";
import type { Call, Lane } from "./call.ts";
import type { Timeouts } from "./timeouts.ts";

/** The number of bytes that are reserved for the header of a request. */
const HEADER_BYTES = 256;
/** The maximum length of the result of a put or a cas, with its length prefix. */
const WRITTEN_BYTES_MAX = 48;
const BUNDLE_COMMANDS_MAX = 1_024;
const READ_BUNDLE_BYTES_TARGET = 1024 * 1024;
const SMALL_RESULT_BYTES = 1_024;
/**
 * After the replicas have refused a request, this many of the next commands each get their own request. So a command that the replicas
 * refuse does not affect the others.
 */
const ALONE = 1_000;

assert(BUNDLE_COMMANDS_MAX <= REQUEST_COMMANDS_MAX, "a bundle fits a request");
assert(BUNDLE_COMMANDS_MAX * WRITTEN_BYTES_MAX < CACHED_REPLY_BYTES_MAX, "a bundle's write results stay cached");

/** The size of the largest command that can be sent. Such a command is alone in its request. */
export const COMMAND_BYTES_MAX = REQUEST_BYTES_MAX - HEADER_BYTES;

export class LaneQueue {
  readonly #lane: Lane;
  #calls: Call[] = [];
  #head = 0;
  #bytes = 0;
  #timeoutAt = Number.POSITIVE_INFINITY;
  /** The estimated size of a command's result, computed from recent results. */
  #resultBytes: number;
  /**
   * After a refused request: how many of the next commands still get their own request. So one wrong command cannot make the replicas
   * refuse others.
   */
  #alone = 0;

  constructor(lane: Lane) {
    this.#lane = lane;
    this.#resultBytes = lane === "write" ? WRITTEN_BYTES_MAX : 256;
  }

  get empty(): boolean {
    return this.#head === this.#calls.length;
  }

  /** The bytes of all waiting commands. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Estimates the bytes of the results of this many commands. Returns 0 if the results are small. */
  largeResultBytes(commands: number): number {
    return this.#resultBytes > SMALL_RESULT_BYTES ? commands * this.#resultBytes : 0;
  }

  push(call: Call): void {
    this.#calls.push(call);
    this.#bytes += call.command.length;
    if (call.timeoutAt < this.#timeoutAt) this.#timeoutAt = call.timeoutAt;
  }

  /**
   * Records the average size of the results of a request's commands. From this size, the client estimates how many commands fit into the
   * next request. The results of reads should stay near 1 MiB per request. The results of writes should stay below
   * `CACHED_REPLY_BYTES_MAX`, because replicas do not keep larger results for clients that ask again. The estimate grows immediately and
   * shrinks slowly.
   */
  observe(resultBytes: number): void {
    this.#resultBytes = Math.max(resultBytes, this.#resultBytes * 0.9);
  }

  /**
   * Call this when a request was refused. A single command can be the reason why the replicas refused the whole request, for example a put
   * while they accept only deletes. So each of the next commands gets its own request.
   */
  refused(): void {
    this.#alone = ALONE;
  }

  /**
   * Removes and returns the calls for the next request. Calls that are already done are removed, but not returned. The result is empty only
   * if all waiting calls are done. The commands have at most `bytesMax` bytes, unless the first one alone is larger.
   */
  take(bytesMax: number): Call[] {
    const bundle: Call[] = [];
    let bytes = 0;
    const countMax = this.#countMax;
    if (this.#alone > 0) this.#alone--;
    while (this.#head < this.#calls.length && bundle.length < countMax) {
      const call = this.#calls[this.#head] as Call;
      const size = call.command.length + 4;
      if (!call.done && bundle.length > 0) {
        if (bytes + size > bytesMax || !alike(call, bundle[0])) break;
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

  /** Removes and returns the calls that have timed out. This method also removes settled calls, but does not return them. */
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

  /** Removes and returns all calls that are not done, in order. */
  drain(): Call[] {
    const calls = this.#calls.slice(this.#head).filter((call) => !call.done);
    this.#calls = [];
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
      this.#calls = [];
      this.#head = 0;
      this.#timeoutAt = Number.POSITIVE_INFINITY;
    } else if (this.#head > 4_096) {
      this.#calls.splice(0, this.#head);
      this.#head = 0;
    }
  }
}

/** Returns true if both calls may be in one request. */
function alike(call: Call, first: Call | undefined): boolean {
  return call.deadlineMs === first?.deadlineMs && call.everybody === first.everybody;
}
