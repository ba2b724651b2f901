/**
 * The environment of a replica's watches: a store, a clock, and connections that record what they receive. `settle`
 * acts as the driver: it calls `runPass` as often as the watches request it.
 */
import { expect } from "vitest";
import { bytesOf, type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { ALL_RIGHTS, type Rights } from "../../../../protocol/ordering/grants.ts";
import {
  decodeRequest,
  type Envelope,
  EVERYBODY,
  encodeRequest,
  type Request,
} from "../../../../protocol/ordering/request.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import { EVERY_KEY, type KeyRange } from "../../../../protocol/store/key-ranges.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
  type StoreResultOf,
} from "../../../../protocol/store/store-commands.ts";

import { ReadPauses } from "../../../../server/requests/read-pauses.ts";
import type { HeapRoom } from "../../../../server/requests/watches/watch-limit.ts";
import { Watches } from "../../../../server/requests/watches/watches.ts";
import type { StoreHistory } from "../../../../server/service/store/contract.ts";
import { ModelStore } from "../../service/store/model-store.ts";
import { cluster, TestConnection } from "../intake-requests.ts";

const ENVELOPE: Envelope = { view: 0, replier: EVERYBODY, keys: null, authenticator: { type: "vector", macs: "" } };

export function clientNamed(name: string): Digest {
  return nodeCrypto.sha256(bytesOf(name));
}

/** An answer, as it was sent. `result` is the same object wherever the same bytes were sent again. */
export interface Sent {
  readonly sequence: number;
  readonly position: number;
  readonly result: Uint8Array;
}

/** A connection that reads what it gets, unless it is slow. */
export class Reader extends TestConnection {
  readonly sent: Sent[] = [];
  /** If true, sent bytes accumulate in `queuedBytes` until `read` is called. */
  slow = false;
  gone = false;

  get results(): StoreResult[] {
    return this.sent.map(({ result }) => resultIn(result));
  }

  /** The reports for one watch, in order. */
  reports(sequence: number): StoreResultOf<"changes">[] {
    const results = this.sent.filter((sent) => sent.sequence === sequence).map(({ result }) => resultIn(result));
    return results.flatMap((result) => (result.type === "changes" ? [result] : []));
  }

  read(): void {
    this.queuedBytes = 0;
    this.slow = false;
  }
}

export function resultIn(results: Uint8Array): StoreResult {
  const [result, ...more] = decodeResults(results);
  expect(more).toEqual([]);
  return decodeStoreResult(result as Uint8Array);
}

export type Wanted = Partial<Omit<StoreCommandOf<"watch">, "type" | "ranges">> & {
  readonly ranges?: readonly KeyRange[];
};

/** The change as text: key, revision, and the value or "-". */
export function told(changes: StoreResultOf<"changes">["changes"]): string[] {
  return changes.map(({ key, revision, value }) => `${latin1(key)}@${revision}${value ? `=${latin1(value)}` : "-"}`);
}

export class WatchedStore {
  readonly store = new ModelStore();
  history: StoreHistory = this.store;
  /** Every change that there ever was. */
  readonly #log: { readonly key: string; readonly revision: number; readonly value: string | null }[] = [];
  nowUs = 0;
  /** The time of the last commit. */
  agreedMs = 0;
  answersReads = true;
  level = 6;
  /** Whether the service has a history. */
  hasHistory = true;
  rights: Rights | null = ALL_RIGHTS;
  admits = true;
  passes = 0;
  heapRoom: HeapRoom | undefined;
  readonly watches: Watches;
  #wakeUs = Number.POSITIVE_INFINITY;
  #sequence = 0;

  constructor() {
    const bench = this;
    const clock = { nowUs: () => this.nowUs };
    this.watches = new Watches(
      {
        crypto: nodeCrypto,
        executor: {
          get history() {
            return bench.hasHistory ? bench.history : null;
          },
          get level() {
            return bench.level;
          },
          nameOf: () => null,
          rightsOf: () => this.rights,
          get applied() {
            return { instance: 0, digest: cluster.genesis, timestampMs: bench.agreedMs };
          },
        },
        clock,
      },
      {
        readiness: {
          admits: () => this.admits,
          get answersReads() {
            return bench.answersReads;
          },
        },
        heapRoom: () => this.heapRoom,
        wakeUp: {
          by: (atUs) => {
            this.#wakeUs = Math.min(this.#wakeUs, atUs);
          },
        },
        schedule: () => {
          this.#wakeUs = this.nowUs;
        },
      },
      {
        send: (connection, { sequence }, { status, position, result }) => {
          const reader = connection as Reader;
          expect([status, reader.closed]).toEqual(["OK", null]);
          if (reader.gone) return false;
          if (reader.slow) reader.queuedBytes += result?.length ?? 0;
          reader.sent.push({ sequence, position, result: result as Uint8Array });
          return true;
        },
      },
      new ReadPauses(clock),
    );
  }

  /** Puts (`value` null: deletes) at one revision. */
  commit(writes: Readonly<Record<string, string | null>>): void {
    const pairs = Object.entries(writes);
    const stored = pairs.map(([key, value]) => ({ key, value: value === null ? null : bytesOf(value), lease: "" }));
    const revision = this.store.commit(stored);
    this.agreedMs = Math.floor(this.nowUs / 1_000);
    for (const [key, value] of pairs) this.#log.push({ key, revision, value });
  }

  request(connection: Reader, commands: readonly StoreCommand[], sequence = ++this.#sequence): Request {
    const { client, session } = connection;
    const fields = { cluster: cluster.id, client, session, sequence, ackedBelow: 1, deadlineMs: 0 };
    const bytes = encodeRequest({ ...fields, kind: "unordered", commands: commands.map(encodeStoreCommand) });
    return decodeRequest(nodeCrypto, bytes);
  }

  receive(connection: Reader, ...commands: StoreCommand[]): ReturnType<Watches["receive"]> {
    return this.watches.receive(connection, this.request(connection, commands), ENVELOPE);
  }

  /** Begins a watch, of everything by default, and returns its sequence. */
  watch(connection: Reader, { ranges = [EVERY_KEY], ...wanted }: Wanted = {}): number {
    expect(this.receive(connection, watchOf({ ranges, ...wanted }))).toBe("taken");
    return this.#sequence;
  }

  /** One pass of the event loop, if the watches have asked for it. */
  runPass(): boolean {
    if (this.#wakeUs > this.nowUs) return false;
    this.#wakeUs = Number.POSITIVE_INFINITY;
    this.passes++;
    this.watches.runPass();
    return true;
  }

  /** The pass after a batch, and all passes until this time has passed. */
  settle(forMs = 100): void {
    const untilUs = this.nowUs + forMs * 1000;
    this.watches.runPass();
    for (;;) {
      while (this.runPass()) if (this.passes > 1_000_000) throw new Error("the watches never rest");
      if (this.#wakeUs > untilUs) break;
      this.nowUs = this.#wakeUs;
    }
    this.nowUs = untilUs;
  }

  /** The changes that a watch must report for this interval. */
  expected({ ranges = [EVERY_KEY], puts = true, deletes = true }: Wanted, after: number, upTo: number): string[] {
    const changes = this.#log.filter(
      ({ key, revision, value }) =>
        revision > after &&
        revision <= upTo &&
        (value === null ? deletes : puts) &&
        ranges.some(({ from, to }) => key >= from && (to === null || key < to)),
    );
    return changes.map(({ key, revision, value }) => `${key}@${revision}${value === null ? "-" : `=${value}`}`);
  }
}

export function watchOf({ ranges = [EVERY_KEY], ...wanted }: Wanted = {}): StoreCommandOf<"watch"> {
  const bytes = ranges.map(({ from, to }) => ({ from: bytesOf(from), to: to === null ? null : bytesOf(to) }));
  return { type: "watch", after: 0, puts: true, deletes: true, keysOnly: false, ...wanted, ranges: bytes };
}

/** The prefix's keys. */
export function prefix(of: string): KeyRange {
  return { from: of, to: `${of.slice(0, -1)}${String.fromCharCode(of.charCodeAt(of.length - 1) + 1)}` };
}
