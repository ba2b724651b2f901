/**
 * Counts every fault of peers and clients, but logs each *kind* (code and sender) only once in a period, so that an
 * attacker cannot fill the disk (protocol section 2).
 */
import { type Digest, hex } from "../../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

const PERIOD_MS = 60_000;

export interface Fault {
  readonly source: "link" | "gateway" | "message";
  /** Null for an unauthenticated sender, which is then identified by its address without the port. */
  readonly from: ReplicaId | null;
  readonly code: string;
  /** `host:port` or `host`; may be empty. */
  readonly remote: string;
  /** The sender, if it is an authenticated client. */
  readonly client?: Digest | undefined;
}

export interface FaultLogger {
  warn(fields: Record<string, unknown>, message: string): void;
}

export interface FaultLogOptions {
  readonly logger: FaultLogger & { readonly info: FaultLogger["warn"] };
  readonly count: (fault: Fault) => void;
  /** A monotonic clock, in milliseconds. */
  readonly now: () => number;
  /** 1,024 by default. Further kinds are not logged until a remembered one expires. */
  readonly kindsMax?: number;
}

interface Kind {
  quietUntilMs: number;
  suppressed: number;
}

export class FaultLog {
  readonly #options: FaultLogOptions;
  readonly #kindsMax: number;
  readonly #kinds = new Map<string, Kind>();

  constructor(options: FaultLogOptions) {
    this.#options = options;
    this.#kindsMax = options.kindsMax ?? 1_024;
  }

  report(fault: Fault): void {
    this.#options.count(fault);
    const nowMs = this.#options.now();
    const who = fault.from === null ? withoutPort(fault.remote) : `replica ${fault.from}`;
    const name = `${fault.source} ${fault.code} ${who}`;
    if (!this.#kinds.has(name)) {
      if (this.#kinds.size >= this.#kindsMax) this.#forget(nowMs);
      if (this.#kinds.size >= this.#kindsMax) return;
    }
    const kind = this.#kinds.getOrInsert(name, { quietUntilMs: nowMs, suppressed: 0 });
    if (nowMs < kind.quietUntilMs) {
      kind.suppressed++;
      return;
    }
    const { source, from, code, remote } = fault;
    const client = fault.client === undefined ? {} : { client: hex(fault.client) };
    // HELD faults (withheld votes) are only informational, because a restarted replica also withholds its vote from
    // valid proposals.
    this.#options.logger[code.startsWith("HELD") ? "info" : "warn"](
      { source, from, code, remote, ...client, suppressed: kind.suppressed },
      `refused: ${name}`,
    );
    kind.quietUntilMs = nowMs + PERIOD_MS;
    kind.suppressed = 0;
  }

  #forget(nowMs: number): void {
    for (const [name, kind] of this.#kinds) if (nowMs >= kind.quietUntilMs) this.#kinds.delete(name);
  }
}

/** Accepts `host:port`, `[v6]:port`, and addresses without a port. */
export function withoutPort(remote: string): string {
  if (remote.startsWith("[")) return remote.slice(1, remote.indexOf("]"));
  const colon = remote.indexOf(":");
  return colon > 0 && remote.lastIndexOf(":") === colon ? remote.slice(0, colon) : remote;
}
