/**
 * The `trace` log: one line for each step of a pure state machine, with its input and effects.
 *
 * No key, value or secret gets into it, whatever fields a message gains. Bytes and lists are reduced to their lengths,
 * and only the strings in `CODES` are kept. Digests are left out too, because they would confirm a guessed value.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { shortId } from "../../protocol/membership/cluster.ts";
import type { DriverLogger } from "./logger.ts";

/** Fields whose text comes from this program, never from a peer or a client. */
const CODES: ReadonlySet<string> = new Set(["type", "kind", "code", "reason"]);
const NESTED: ReadonlySet<string> = new Set(["message", "request", "progress", "decision", "batch", "header", "place"]);

interface Typed {
  readonly type: string;
}

export function traceStep(
  logger: DriverLogger,
  machine: "core" | "transfer",
  input: Typed,
  effects: readonly Typed[],
): void {
  // Most steps only pass the time, and would bury the others.
  if ((input.type === "tick" || input.type === "time") && effects.every(({ type }) => type === "wake")) return;
  logger.trace?.({ input: summarize(input), effects: effects.map(summarize) }, `${machine} step`);
}

function summarize(fields: object): Record<string, unknown> {
  const summary: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields) as [string, unknown][]) {
    if (typeof value === "number" || typeof value === "boolean") summary[name] = value;
    else if (typeof value === "string") {
      if (CODES.has(name)) summary[name] = value;
      else if (name === "client") summary[name] = shortId(value as Digest);
    } else if (value instanceof Uint8Array || Array.isArray(value)) summary[name] = { length: value.length };
    else if (value && NESTED.has(name)) summary[name] = summarize(value);
  }
  return summary;
}
