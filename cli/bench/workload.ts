/** The operations of a benchmark: a mix of puts and gets, or commands that do nothing (`--noop`). */
import { InvalidArgumentError } from "commander";
import { utf8 } from "../../protocol/base/bytes.ts";
import { type Command, encodeCommand, encodeResult, encodeResults } from "../../protocol/store/commands.ts";
import type { BytesKv } from "../cluster/session.ts";

export interface Mix {
  readonly put: number;
  readonly get: number;
}

export const KEYS_DEFAULT = 10_000;
export const KEYS_MAX = 1_000_000;

/** Parses weights such as `put=1,get=0`; a missing one is 0. @throws InvalidArgumentError */
export function parseMix(text: string): Mix {
  const weights: { put?: number; get?: number } = {};
  for (const part of text.split(",")) {
    const match = /^(put|get)=(\d{1,6})$/.exec(part.trim());
    const name = match?.[1] as keyof Mix | undefined;
    if (!match || name === undefined || weights[name] !== undefined) {
      throw new InvalidArgumentError("Expected weights such as put=1,get=0.");
    }
    weights[name] = Number(match[2]);
  }
  const mix = { put: weights.put ?? 0, get: weights.get ?? 0 };
  if (mix.put + mix.get === 0) throw new InvalidArgumentError("At least one weight must be greater than 0.");
  return mix;
}

export type Workload =
  | { readonly type: "noop"; readonly requestBytes: number; readonly replyBytes: number }
  | { readonly type: "mix"; readonly mix: Mix; readonly valueBytes: number; readonly keys: number };

export type Operation = () => Promise<unknown>;

/** Named so that none is a user's key. Four digits of base 36 are enough for `KEYS_MAX`. */
export function keyOf(index: number): Uint8Array {
  return utf8(`bench/.kv-${index.toString(36).padStart(4, "0")}`);
}

function randomValue(bytes: number): Uint8Array {
  return Uint8Array.from({ length: bytes }, () => 32 + Math.floor(Math.random() * 95));
}

export function operationOn(kv: BytesKv, workload: Workload): Operation {
  if (workload.type === "noop") {
    const command = encodeCommand(sampleCommand(workload));
    return () => kv.service.invokeOrderedHashed(command);
  }
  const { mix, valueBytes, keys } = workload;
  const randomKey = (): Uint8Array => keyOf(Math.floor(Math.random() * keys));
  const value = randomValue(valueBytes);
  const puts = mix.put / (mix.put + mix.get);
  return () => (Math.random() < puts ? kv.put(randomKey(), value) : kv.get(randomKey()));
}

/** Writes every key once if the workload reads, so that gets find their keys. */
export async function prefill(kv: BytesKv, workload: Workload): Promise<void> {
  if (workload.type === "noop" || workload.mix.get === 0) return;
  const value = randomValue(workload.valueBytes);
  const step = Math.max(1, Math.min(1_000, Math.floor((1024 * 1024) / Math.max(1, workload.valueBytes))));
  for (let from = 0; from < workload.keys; from += step) {
    const count = Math.min(step, workload.keys - from);
    await Promise.all(Array.from({ length: count }, (_, index) => kv.put(keyOf(from + index), value)));
  }
}

/** The command used to measure the fan-out limit: a put, or a get if the mix has no puts. */
export function sampleCommand(workload: Workload): Command {
  if (workload.type === "noop") {
    return { type: "noop", payload: new Uint8Array(workload.requestBytes), replyBytes: workload.replyBytes };
  }
  const key = keyOf(0);
  if (workload.mix.put === 0) return { type: "get", key };
  return { type: "put", key, value: new Uint8Array(workload.valueBytes), ifRevision: null };
}

/** The mean size of one command's result in a reply. */
export function resultBytesOf(workload: Workload): number {
  const sizeOf = (result: Parameters<typeof encodeResult>[0]): number =>
    encodeResults([encodeResult(result)]).length - encodeResults([]).length;
  if (workload.type === "noop") return sizeOf({ type: "noop", payload: new Uint8Array(workload.replyBytes) });
  const { mix, valueBytes } = workload;
  const revisions = { createRevision: 100_000, modRevision: 100_000, version: 10 };
  const written = sizeOf({ type: "written", ...revisions });
  const found = sizeOf({ type: "found", value: new Uint8Array(valueBytes), ...revisions });
  return Math.round((written * mix.put + found * mix.get) / (mix.put + mix.get));
}
