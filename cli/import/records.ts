/**
 * Writes a stream of records to the cluster, with a window of puts in flight. Guarantees:
 * - A put starts only while fewer than `RECORDS_IN_FLIGHT_MAX` records and `BYTES_IN_FLIGHT_MAX` bytes are in flight.
 * - Of two records with the same key, the later one wins.
 * - A put with an unknown outcome is resolved (protocol section 3, RESOLVE) and repeated only if it was cancelled. If
 *   the cluster cannot tell, the import fails.
 * - If a record is invalid, all records before it are imported, and none after it.
 */

import { awaitsHistory } from "../../admin/history-wait.ts";
import { UnknownOutcomeError } from "../../client/base/errors.ts";
import type { PutOptions } from "../../client/base/kv-types.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import type { BytesKv } from "../cluster/session.ts";
import { expiryOf } from "../input/expiry.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { CommandExit, EXIT } from "../terminal/exit.ts";
import type { Progress } from "../terminal/progress.ts";

export const RECORDS_IN_FLIGHT_MAX = 2_000;
export const BYTES_IN_FLIGHT_MAX = 4 * 1024 * 1024;
const ATTEMPTS_MAX = 4;

export interface ImportTarget extends Pick<BytesKv, "outcome"> {
  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<unknown>;
}

export interface ImportRecord extends KeyValue {
  /** Records of the same queue are written one after the other. */
  readonly queue?: string;
  /** In seconds. */
  readonly ttl?: number | undefined;
}

export interface RecordGroup {
  readonly records: readonly ImportRecord[];
  /** How much of the input was read, from 0 to 1; null if its size is unknown. */
  readonly share: number | null;
}

export interface ImportCount {
  readonly imported: number;
  readonly repeated: number;
}

/** @throws CommandExit for an invalid record, QuorateError for the first failure; both say how many were imported */
export async function importRecords(
  target: ImportTarget,
  groups: AsyncIterable<RecordGroup>,
  progress: Progress,
): Promise<ImportCount> {
  const window = new PutWindow(target);
  try {
    for await (const { records, share } of groups) {
      for (const record of records) {
        const key = record.queue ?? latin1(record.key);
        while (!window.hasRoom(key)) await window.change();
        window.start(key, record);
      }
      progress.update(() => ({ count: window.imported, share }));
    }
  } catch (error) {
    progress.end();
    await window.settled();
    if (!(error instanceof LineError)) throw windowFailure(error, window.imported);
    throw new CommandExit(EXIT.USAGE, `${error.message} (${importedText(window.imported)} before it)`);
  }
  await window.settled();
  progress.end();
  if (window.failure !== null) throw windowFailure(window.failure, window.imported);
  return { imported: window.imported, repeated: window.repeated };
}

function importedText(count: number): string {
  return `${count} ${count === 1 ? "record was" : "records were"} imported`;
}

function windowFailure(error: unknown, imported: number): unknown {
  if (!(error instanceof QuorateError)) return error;
  const message = `${error.message} (${importedText(imported)}; the import can be run again)`;
  return new QuorateError(error.code, message, error.detail, error);
}

/**
 * The puts in flight: at most one for each key or queue. Retries transient errors, and records the first permanent one.
 */
class PutWindow {
  imported = 0;
  repeated = 0;
  failure: unknown = null;
  readonly #target: ImportTarget;
  readonly #keys = new Set<string>();
  #bytes = 0;
  #wake: (() => void) | null = null;
  readonly #resolutions = new Map<string, Promise<boolean>>();

  constructor(target: ImportTarget) {
    this.#target = target;
  }

  /** @throws the error of the first failed put */
  hasRoom(key: string): boolean {
    if (this.failure !== null) throw this.failure;
    return this.#keys.size < RECORDS_IN_FLIGHT_MAX && this.#bytes < BYTES_IN_FLIGHT_MAX && !this.#keys.has(key);
  }

  start(key: string, record: ImportRecord): void {
    const size = record.key.length + record.value.length;
    this.#keys.add(key);
    this.#bytes += size;
    this.#put(record)
      .then(
        () => {
          this.imported += 1;
        },
        (error: unknown) => {
          this.failure ??= error;
        },
      )
      .finally(() => {
        this.#keys.delete(key);
        this.#bytes -= size;
        this.#wake?.();
      });
  }

  /** Resolves when the next put completes. */
  change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  async settled(): Promise<void> {
    while (this.#keys.size > 0) await this.change();
  }

  async #put(record: ImportRecord): Promise<void> {
    let unknown: UnknownOutcomeError | null = null;
    for (let attempt = 1; ; attempt++) {
      try {
        if (unknown !== null) {
          if (await this.#wasExecuted(unknown)) return;
          unknown = null;
          this.repeated += 1;
        }
        await this.#target.put(record.key, record.value, expiryOf(record));
        return;
      } catch (error) {
        if (await awaitsHistory(error)) attempt--;
        else if (attempt >= ATTEMPTS_MAX || !mayRepeat(error)) throw error;
        if (unknown === null && error instanceof UnknownOutcomeError) unknown = error;
      }
    }
  }

  /** Returns false if the put will never be executed. Each request is resolved only once. */
  #wasExecuted(unknown: UnknownOutcomeError): Promise<boolean> {
    if (unknown.outcome === "executed") return Promise.resolve(true);
    const { session, sequence } = unknown.requestId;
    const name = `${session}.${sequence}`;
    return this.#resolutions.getOrInsertComputed(name, () => {
      const resolution = this.#resolve(unknown);
      resolution.catch(() => this.#resolutions.delete(name));
      return resolution;
    });
  }

  async #resolve(unknown: UnknownOutcomeError): Promise<boolean> {
    const { type } = await this.#target.outcome(unknown.requestId);
    // Repeating the put could overwrite another client's later write.
    if (type === "unknown") throw unknown;
    return type !== "cancelled";
  }
}

const REPEATABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  "UNKNOWN_OUTCOME",
  "TIMEOUT",
  "QUORUM_UNAVAILABLE",
  "DEADLINE",
  "BUSY",
  "WINDOW_FULL",
  "SESSION_EXPIRED",
]);

export function mayRepeat(error: unknown): boolean {
  return error instanceof QuorateError && REPEATABLE.has(error.code);
}
