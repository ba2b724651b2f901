/** What calls have in common, whether they came by gRPC or as JSON: context, deadline and flow control. */

import type { Writable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { EtcdError } from "./errors.ts";

export interface Call {
  /** Aborts when the client cancels the call or loses its connection, and at the call's deadline. */
  readonly signal: AbortSignal;
  /** The address by which the client reached the API server, such as `127.0.0.1:2379`. */
  readonly address: string;
  /** The client sent `hasleader`: the call must fail while the cluster is unavailable. */
  readonly requiresLeader: boolean;
  /** What the client got from Authenticate. */
  readonly token?: string | undefined;
}

export interface StreamCall<Answer> extends Call {
  /** Resolves when the client is ready for the next response. */
  readonly send: (answer: Answer) => Promise<void>;
}

/** The first endpoint in the `:authority` of etcd's Go client 3.5.0, as authority.ts leaves it. */
const FIRST_ENDPOINT = /^_initially=\[(?:https?:__)?([^;]*)(?:;.*)?\]$/;

/** Falls back to `listening`, because some clients send a target name instead of an address. */
export function addressOf(named: string | undefined, listening: string): string {
  const address = named?.replace(FIRST_ENDPOINT, "$1") ?? "";
  return /^[\w.-]+:\d+$|^\[[\da-f:]+\]:\d+$/i.test(address) ? address : listening;
}

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };
/** Timers cannot wait for more than 24 days. */
const STEP_MS_MAX = 24 * 3_600_000;

/** Null without the header. @throws EtcdError with `invalidCode`, which differs between gRPC and JSON */
export function timeoutMsOf(header: string | string[] | undefined, invalidCode: number): number | null {
  if (header === undefined) return null;
  const [, count, unit = ""] = /^(\d+)(.)$/.exec(String(header)) ?? [];
  const unitMs = UNIT_MS[unit];
  if (unitMs === undefined)
    throw new EtcdError(invalidCode, `invalid grpc-timeout ${JSON.stringify(header)}; write it like 5S or 500m`);
  return Number(count) * unitMs;
}

/**
 * The deadline of a call, from its `grpc-timeout` header. It holds even if the client stalls and never cancels. With a
 * timeout of 0, `expire` runs at once, so that the call does not begin.
 */
export function startDeadline(clock: Pick<Clock, "after">, timeoutMs: number, expire: () => void): Scheduled {
  let timer: Scheduled | undefined;
  const wait = (leftMs: number): void => {
    if (leftMs <= 0) expire();
    else timer = clock.after(Math.min(leftMs, STEP_MS_MAX), () => wait(leftMs - STEP_MS_MAX));
  };
  wait(timeoutMs);
  return { cancel: () => timer?.cancel() };
}

/** Backpressure: waits until a stream can accept more data, or its client is gone. */
export function drained(stream: Pick<Writable, "once" | "off">, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const ready = (): void => {
      stream.off("drain", ready);
      signal.removeEventListener("abort", ready);
      resolve();
    };
    stream.once("drain", ready);
    signal.addEventListener("abort", ready, { once: true });
  });
}

/** A handler reads no further while this many requests of its stream await their response. */
export const UNANSWERED_MAX = 4_096;
const TURN_REQUESTS = 256;

/**
 * Bounds what a stream's requests cost. A client can send millions at once, without waiting for a response. Lets other
 * calls run in between, and drops the requests that remain when the call is over.
 */
export async function* inTurns<T>(requests: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
  let count = 0;
  for await (const request of requests) {
    if (++count % TURN_REQUESTS === 0) await setImmediate();
    if (signal.aborted) return;
    yield request;
  }
}
