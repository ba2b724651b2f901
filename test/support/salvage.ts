/** Salvages a stopped replica's data, and reads the result. */
import { expect } from "vitest";
import { kv } from "../unit/cli/streams.ts";

export function linesOf(text: string): Record<string, unknown>[] {
  const lines = text.trim().split("\n");
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** As `kv range --stamps -o json` prints them. */
export async function dumpedKeys(file: string): Promise<object[]> {
  const records = linesOf((await kv(["snapshot", "dump", file])).out);
  return records.filter(({ type }) => type === "key").map(({ type: _, lease: __, ...entry }) => entry);
}

export async function salvaged(nodeFile: string, file: string, ...options: string[]): Promise<Record<string, unknown>> {
  const { code, out, err } = await kv(["snapshot", "salvage", nodeFile, file, ...options, "-o", "json"]);
  expect(code, err).toBe(0);
  return JSON.parse(out) as Record<string, unknown>;
}
