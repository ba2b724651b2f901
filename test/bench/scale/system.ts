/** What the benchmark `scale` needs from Quorate and from etcd. */
import { spawnSync } from "node:child_process";
import { eventually } from "../../support/eventually.ts";
import type { Program } from "../../support/programs.ts";
import type { Processes } from "./processes.ts";

export const PREFIX = "data/";
/** A key outside `PREFIX`. */
export const MARK = "mark";
export const WAIT_MS_MAX = 600_000;

export interface Place {
  readonly folder: string;
  /** The first of 50 ports. */
  readonly port: number;
  readonly processes: Processes;
}

export interface System {
  readonly ids: readonly number[];
  create(): Promise<void>;
  start(id: number): Program;
  dataFolder(id: number): string;
  /** Whether the member takes part and has caught up. */
  isCurrent(id: number): Promise<boolean>;
  /** Whether the background work after a start is done. */
  isQuiet(): Promise<boolean>;
  findLeader(): Promise<{ readonly leader: number; readonly term: number }>;
  connect(): Promise<Clients>;
  /** Deletes a stopped member's data, and does whatever lets it return. */
  wipe(id: number): Promise<void>;
  backUp(file: string): Promise<void>;
  /** Resolves when a new cluster of one member serves. Further members would do the same on their own machines. */
  restore(file: string, folder: string): Promise<Program>;
}

export interface Clients {
  /** Uses another client than the other calls. */
  put(key: string, value: string): Promise<unknown>;
  putAll(pairs: readonly (readonly [key: string, value: string])[]): Promise<unknown>;
  /** Prepares the loaded data for being kept. */
  finishLoad(): Promise<void>;
  /** Called while a member returns. */
  nudge?(): Promise<unknown>;
  count(): Promise<number>;
  /** Returns the number of keys. */
  list(): Promise<number>;
  deleteAll(): Promise<unknown>;
  /** Resolves when the files have shrunk. */
  compact(): Promise<void>;
  close(): Promise<unknown>;
}

export async function waitFor(what: string, isDone: () => Promise<boolean> | boolean, everyMs = 50): Promise<void> {
  await eventually(isDone, { what, everyMs, timeoutMs: WAIT_MS_MAX });
}

/** Empty if the server does not answer. With a `body`, it is a POST. */
export async function fetchJson<T>(url: string, body?: object, timeoutMs = 5_000): Promise<Partial<T>> {
  const post = body && { method: "POST", body: JSON.stringify(body) };
  try {
    return (await (await fetch(url, { signal: AbortSignal.timeout(timeoutMs), ...post })).json()) as T;
  } catch {
    return {};
  }
}

export function measureDiskBytes(folder: string): number {
  return 1_024 * Number.parseInt(spawnSync("du", ["-sk", folder], { encoding: "utf8" }).stdout, 10);
}
