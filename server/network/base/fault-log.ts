/**
 * Logs the faults of peers and clients. Every fault is counted. Faults with the same code from the same sender are of one *kind*. The
 * logger writes at most one line per period for each kind, so that an attacker cannot fill the disk (protocol section 2).
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

export interface Fault {
  readonly source: "link" | "gateway" | "message";
  /** The authenticated replica, or null. If it is null, the address of the sender (without its port) identifies the sender. */
  readonly from: ReplicaId | null;
  readonly code: string;
  /** The address of the sender, as `host:port` or `host`; may be empty. */
  readonly remote: string;
}

/** The part of a pino logger that is used here. */
export interface FaultLogger {
  warn(fields: Record<string, unknown>, message: string): void;
}

export interface FaultLogOptions {
  readonly logger: FaultLogger;
  /** Called for every fault, to count it in the metric. */
  readonly count: (fault: Fault) => void;
  /** Returns a time in milliseconds that never goes back. */
  readonly now: () => number;
  /** After a log line for one kind of fault, further faults of this kind are not logged for this time; one minute by default. */
  readonly periodMs?: number;
  /**
   * How many kinds of faults are remembered at a time; 1,024 by default. Faults of further kinds are counted but not logged, until a
   * remembered kind expires.
   */
  readonly kindsMax?: number;
}

interface Kind {
  quietUntilMs: number;
  suppressed: number;
}

export class FaultLog {
  readonly #options: FaultLogOptions;
  readonly #periodMs: number;
  readonly #kindsMax: number;
  readonly #kinds = new Map<string, Kind>();

  constructor(options: FaultLogOptions) {
    this.#options = options;
    this.#periodMs = options.periodMs ?? 60_000;
    this.#kindsMax = options.kindsMax ?? 1_024;
  }

  report(fault: Fault): void {
    this.#options.count(fault);
    const nowMs = this.#options.now();
    const who = fault.from === null ? withoutPort(fault.remote) : `replica ${fault.from}`;
    const name = `${fault.source} ${fault.code} ${who}`;
    let kind = this.#kinds.get(name);
    if (!kind) {
      if (this.#kinds.size >= this.#kindsMax) this.#forget(nowMs);
      if (this.#kinds.size >= this.#kindsMax) return;
      kind = { quietUntilMs: nowMs, suppressed: 0 };
      this.#kinds.set(name, kind);
    }
    if (nowMs < kind.quietUntilMs) {
      kind.suppressed++;
      return;
    }
    const { source, from, code, remote } = fault;
    this.#options.logger.warn({ source, from, code, remote, suppressed: kind.suppressed }, `refused: ${name}`);
    kind.quietUntilMs = nowMs + this.#periodMs;
    kind.suppressed = 0;
  }

  #forget(nowMs: number): void {
    for (const [name, kind] of this.#kinds) if (nowMs >= kind.quietUntilMs) this.#kinds.delete(name);
  }
}

/** Removes the port from `host:port` and `[v6]:port`. An address without a port stays as it is. */
function withoutPort(remote: string): string {
  if (remote.startsWith("[")) return remote.slice(1, remote.indexOf("]"));
  const colon = remote.indexOf(":");
  return colon > 0 && remote.lastIndexOf(":") === colon ? remote.slice(0, colon) : remote;
}
