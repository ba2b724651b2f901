/** The writes of the benchmark `scale`: the bulk load, and steady puts whose latency is measured. */
import { randomBytes, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Clients, PREFIX, waitFor } from "./system.ts";

const NOISE = randomBytes(2 ** 21).toString("base64");
const TRANSACTION = { puts: 100, bytes: 100_000 };
const ATTEMPTS = 20;
const RETRY_MS = 3_000;
const TICK_MS = 50;
const WARMUP_MS = 3_000;
const OPEN_PUTS_MAX = 20_000;

export interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly worstMs: number;
  readonly failedPuts: number;
}

/** 20 bytes. Consecutive indexes are far apart in key order. */
export function keyAt(index: number): string {
  return `${PREFIX}${(Math.imul(index, 0x9e37_79b1) >>> 0).toString(16).padStart(8, "0")}/record`;
}

export function drawValue(bytes: number): string {
  const from = randomInt(NOISE.length - bytes);
  return NOISE.slice(from, from + bytes);
}

/** Retries, because both systems may refuse writes during a bulk load. */
export async function runInParallel(
  { count, width }: { count: number; width: number },
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const attempt = (index: number, left: number): Promise<unknown> =>
    left === 1 ? work(index) : work(index).catch(() => sleep(RETRY_MS).then(() => attempt(index, left - 1)));
  const run = async (): Promise<void> => {
    while (next < count) await attempt(next++, ATTEMPTS);
  };
  await Promise.all(Array.from({ length: width }, run));
}

export function loadKeys(clients: Clients, { keys, valueBytes }: { keys: number; valueBytes: number }): Promise<void> {
  const puts = Math.min(TRANSACTION.puts, Math.ceil(TRANSACTION.bytes / valueBytes));
  return runInParallel({ count: Math.ceil(keys / puts), width: 16 }, (group) => {
    const length = Math.min(puts, keys - group * puts);
    return clients.putAll(Array.from({ length }, (_, at) => [keyAt(group * puts + at), drawValue(valueBytes)]));
  });
}

/** An open loop: puts are sent on schedule, whether or not earlier ones were answered. */
export async function withPuts<T>(
  perSecond: number,
  put: () => Promise<unknown>,
  work: () => Promise<T>,
): Promise<T & Latency> {
  const timesMs: number[] = [];
  let [failedPuts, open, sent] = [0, 0, 0];
  const begunMs = performance.now();
  const timer = setInterval(() => {
    const sentMs = performance.now();
    for (; sent < ((sentMs - begunMs) * perSecond) / 1_000 && open < OPEN_PUTS_MAX; sent++, open++) {
      void put()
        .then(
          () => timesMs.push(performance.now() - sentMs),
          () => failedPuts++,
        )
        .finally(() => open--);
    }
  }, TICK_MS);
  await sleep(WARMUP_MS);
  timesMs.length = 0;
  const result = await work().finally(() => clearInterval(timer));
  await waitFor("the last puts", () => open === 0);
  timesMs.sort((a, b) => a - b);
  const at = (share: number): number => timesMs[Math.ceil(share * timesMs.length) - 1] ?? Number.NaN;
  return { ...result, p50Ms: at(0.5), p99Ms: at(0.99), worstMs: at(1), failedPuts };
}
