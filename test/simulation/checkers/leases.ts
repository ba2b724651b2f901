/**
 * Leases (docs/internals/store.md, "Leases"), by a clock and a table of their own beside the log: a lease lives as long
 * as it was granted or kept for, on a clock that goes on by the elapsed time of each batch. Its keys exist as long, and
 * no command is needed to delete them.
 */
import { type Digest, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { decodeStoreCommand, decodeStoreResult } from "../../../protocol/store/store-commands.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import type { LeaseTimes } from "./lease-times.ts";
import type { ExecutedChange, ExecutedCommand, ReplayedBatch, ReplayListener } from "./replay.ts";

/** What a standstill may cost a lease. */
const STEP_MS_MAX = 1_000;

export class LeasesChecker implements ReplayListener {
  readonly #count: (what: string) => void;
  readonly #times: LeaseTimes | undefined;
  #level = 0;
  /** When each lease ends. */
  readonly #ends = new Map<string, number>();
  readonly #owners = new Map<string, Digest>();
  /** The lease of each key that has one. */
  readonly #leases = new Map<string, string>();
  /** Keys that were deleted without a command in this batch, with their leases. */
  #expired: (readonly [key: string, lease: string | undefined])[] = [];
  /** Those of this batch, each with the leases that had keys at that point. */
  #revocations: {
    readonly clients: ReadonlySet<Digest>;
    readonly commands: number;
    readonly used: ReadonlySet<string>;
  }[] = [];
  #nowMs = 0;
  #batchMs = 0;

  /** `count` is called for each key that a lease takes with it. `times` judges the clock itself. */
  constructor(count: (what: string) => void = () => undefined, times?: LeaseTimes) {
    this.#times = times;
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

  revoked(clients: ReadonlySet<Digest>, commands: number): void {
    this.#revocations.push({ clients, commands, used: new Set(this.#leases.values()) });
  }

  #endRevoked(commands: number): void {
    for (const { clients, used } of this.#revocations.filter((revocation) => revocation.commands === commands)) {
      for (const [lease, owner] of this.#owners) {
        if (!clients.has(owner) || used.has(lease) || !this.#ends.delete(lease)) continue;
        this.#times?.revoked(lease);
        this.#count("store: empty leases ended by a revocation");
      }
    }
  }

  batchEnded({ instance, timestampMs, elapsedMs, level = 0, commands }: ReplayedBatch): void {
    this.#level = level;
    this.#times?.batchBegins(instance);
    if (this.#ends.size > 0) this.#nowMs += elapsedMs ?? Math.min(timestampMs - this.#batchMs, STEP_MS_MAX);
    this.#batchMs = timestampMs;
    for (const [at, executed] of commands.entries()) {
      this.#endRevoked(at);
      this.#executed(executed);
    }
    this.#endRevoked(commands.length);
    this.#revocations = [];
    for (const [lease, endMs] of this.#ends) {
      if (endMs > this.#nowMs) continue;
      this.#ends.delete(lease);
      this.#times?.expired(instance, lease);
    }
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

  #executed({ instance, client, command: bytes, result: answer }: ExecutedCommand): void {
    const result = decodeStoreResult(answer);
    if (result.type === "leaseGranted") {
      this.#owners.set(latin1(result.id), client);
      this.#keep(latin1(result.id), result.seconds);
    }
    if (result.type !== "leaseRevoked" && result.type !== "leasesKept") return;
    const command = decodeStoreCommand(bytes);
    if (command.type === "revokeLease" || command.type === "revokeLeaseOf" || command.type === "revokeLeaseAt") {
      this.#ends.delete(latin1(command.id));
      this.#times?.revoked(latin1(command.id));
    }
    if (command.type !== "keepLeases" || result.type !== "leasesKept") return;
    for (const [at, id] of command.ids.entries()) {
      const lease = latin1(id);
      const seconds = result.seconds[at] ?? 0;
      // The lease of another client may be hidden (lease-owners.ts).
      if (seconds === 0 && this.#level >= LEVEL_6 && this.#owners.get(lease) !== client) continue;
      if (seconds > 0 !== this.#ends.has(lease)) {
        throw broken(instance, `the lease ${hex(lease)} was ${seconds > 0 ? "kept after" : "gone before"} its end`);
      }
      if (seconds > 0) this.#keep(lease, seconds);
    }
  }

  #keep(lease: string, seconds: number): void {
    this.#ends.set(lease, this.#nowMs + seconds * 1_000);
    if (this.#level >= LEVEL_6) this.#times?.renewed(lease, seconds);
  }
}

function broken(instance: number, what: string): Violation {
  return new Violation("leases", `after instance ${instance} ${what}`);
}
