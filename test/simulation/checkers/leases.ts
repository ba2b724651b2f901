/**
 * Leases (docs/store.md, "Leases"), by a clock and a table of their own beside the log: a lease lives as long as it was granted or kept for, on a
 * clock that goes on by the elapsed time of each batch. Its keys exist as long, and no command is needed to delete them.
 */
import { hex, latin1 } from "../../../protocol/bytes.ts";
import { decodeStoreCommand, decodeStoreResult } from "../../../protocol/store-commands.ts";
import { Violation } from "../contract.ts";
import type { ExecutedChange, ExecutedCommand, ReplayedBatch, ReplayListener } from "./replay.ts";

/** What a standstill may cost a lease. */
const STEP_MS_MAX = 1_000;

export class LeasesChecker implements ReplayListener {
  readonly #count: (what: string) => void;
  /** When each lease ends. */
  readonly #ends = new Map<string, number>();
  /** The lease of each key that has one. */
  readonly #leases = new Map<string, string>();
  /** Keys that were deleted without a command in this batch, with their leases. */
  #expired: (readonly [key: string, lease: string | undefined])[] = [];
  #nowMs = 0;
  #batchMs = 0;

  /** `count` is called for each key that a lease takes with it. */
  constructor(count: (what: string) => void = () => undefined) {
    this.#count = count;
  }

  changed({ key, version, by }: ExecutedChange): void {
    if (by === null) {
      this.#expired.push([key, this.#leases.get(key)]);
      this.#count("store: keys deleted at the end of a lease");
    }
    if (version?.lease) this.#leases.set(key, version.lease);
    else this.#leases.delete(key);
  }

  batchEnded({ instance, timestampMs, elapsedMs, commands }: ReplayedBatch): void {
    if (this.#ends.size > 0) this.#nowMs += elapsedMs ?? Math.min(timestampMs - this.#batchMs, STEP_MS_MAX);
    this.#batchMs = timestampMs;
    for (const executed of commands) this.#executed(executed);
    for (const [lease, endMs] of this.#ends) if (endMs <= this.#nowMs) this.#ends.delete(lease);
    for (const [key, lease] of this.#leases) {
      if (!this.#ends.has(lease))
        throw broken(instance, `"${key}" is still there, and its lease ${hex(lease)} is over`);
    }
    for (const [key, lease] of this.#expired) {
      if (lease === undefined) throw broken(instance, `"${key}" was deleted by nobody`);
      if (this.#ends.has(lease))
        throw broken(instance, `"${key}" was deleted before the end of its lease ${hex(lease)}`);
    }
    this.#expired = [];
  }

  #executed({ instance, command: bytes, result: answer }: ExecutedCommand): void {
    const result = decodeStoreResult(answer);
    if (result.type === "leaseGranted") this.#keep(latin1(result.id), result.seconds);
    if (result.type !== "leaseRevoked" && result.type !== "leasesKept") return;
    const command = decodeStoreCommand(bytes);
    if (command.type === "revokeLease" || command.type === "revokeLeaseOf") this.#ends.delete(latin1(command.id));
    if (command.type !== "keepLeases" || result.type !== "leasesKept") return;
    for (const [at, id] of command.ids.entries()) {
      const lease = latin1(id);
      const seconds = result.seconds[at] ?? 0;
      if (seconds > 0 !== this.#ends.has(lease)) {
        throw broken(instance, `the lease ${hex(lease)} was ${seconds > 0 ? "kept after" : "gone before"} its end`);
      }
      if (seconds > 0) this.#keep(lease, seconds);
    }
  }

  #keep(lease: string, seconds: number): void {
    this.#ends.set(lease, this.#nowMs + seconds * 1_000);
  }
}

function broken(instance: number, what: string): Violation {
  return new Violation("leases", `after instance ${instance} ${what}`);
}
