/**
 * The leases behind the option `ttl` (docs/internals/store.md, "Keys with a TTL"). An expiry is rounded up to a step, and all puts with the same
 * rounded expiry share a lease. Its id follows from that expiry, so processes with the same client key share it, too.
 */
import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import type { StoreCommand, StoreResult } from "../../protocol/store/store-commands.ts";
import { onAbort } from "../base/cancelling.ts";
import type { CallOptions } from "../base/kv-types.ts";
import type { LeaseId } from "../base/lease.ts";
import { withRefusal } from "../base/refusals.ts";
import { expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";

/** A step is at most this fraction of the TTL. So a constant TTL needs at most twice as many leases at a time. */
const STEPS_PER_TTL = 32;
/** Known leases are forgotten when the machine's clock jumps by this much, as it does after a suspension. */
const JUMP_MS = 500;

export class Expiries {
  readonly #commands: Commands;
  /** By their end, in seconds since 1970 on this machine's clock. Null if the grant has failed. */
  readonly #leases = new Map<number, Promise<LeaseId | null>>();
  #clockOffsetMs = 0;

  constructor(commands: Commands) {
    this.#commands = commands;
  }

  /** Calls `write` with a lease that ends in `ttl` seconds or slightly later, and with the time that is left of the timeout. */
  async with<R>(
    ttl: number,
    options: CallOptions,
    write: (lease: LeaseId, rest: CallOptions) => Promise<R>,
  ): Promise<R> {
    const { clock } = this.#commands;
    const begunAt = clock.monotonicMs();
    const { timeoutMs, signal } = options;
    const rest = (): CallOptions => ({ signal, timeoutMs: timeoutMs && begunAt + timeoutMs - clock.monotonicMs() });
    for (let isRetry = false; ; isRetry = true) {
      const step = 2 ** Math.max(0, Math.floor(Math.log2(ttl / STEPS_PER_TTL)));
      const end = Math.ceil((clock.wallMs() / 1_000 + ttl) / step) * step;
      const lease = await this.#leaseUntil(end, rest);
      try {
        return await write(lease, rest());
      } catch (error) {
        if (isRetry || !(error instanceof QuorateError && error.code === "LEASE_NOT_FOUND")) throw error;
        this.#leases.delete(end);
      }
    }
  }

  async #leaseUntil(end: number, rest: () => CallOptions): Promise<LeaseId> {
    const { clock } = this.#commands;
    const offsetMs = clock.wallMs() - clock.monotonicMs();
    if (Math.abs(offsetMs - this.#clockOffsetMs) > JUMP_MS) {
      this.#leases.clear();
      this.#clockOffsetMs = offsetMs;
    }
    const known = this.#leases.get(end);
    const shared = known && (await this.#within(known, rest()));
    if (shared) return shared;
    for (const other of this.#leases.keys()) if (other * 1_000 < clock.wallMs()) this.#leases.delete(other);
    const own = this.#obtain(end, rest);
    this.#leases.set(
      end,
      own.catch(() => null),
    );
    return own;
  }

  /** Another call's grant must not outlast this call's signal or timeout. */
  #within(grant: Promise<LeaseId | null>, { signal, timeoutMs }: CallOptions): Promise<LeaseId | null> {
    return new Promise((resolve) => {
      const isLimited = timeoutMs !== undefined && timeoutMs < 2 ** 31;
      const timer = isLimited ? this.#commands.clock.after(Math.max(0, timeoutMs), () => resolve(null)) : null;
      const forget = onAbort(signal, () => resolve(null));
      void grant.then(resolve).then(() => {
        timer?.cancel();
        forget();
      });
    });
  }

  async #obtain(end: number, rest: () => CallOptions): Promise<LeaseId> {
    const { clock, service } = this.#commands;
    // Sending one of these commands twice leaves at most an empty lease, so their outcome is never unknown.
    const send = (command: StoreCommand) =>
      this.#commands.repeat(
        rest(),
        () => command,
        (result: StoreResult) => result,
      );
    const leftMs = (): number => end * 1_000 - clock.wallMs();
    const seconds = Math.min(LEASE_SECONDS_MAX, Math.max(LEASE_SECONDS_MIN, Math.ceil(leftMs() / 1_000)));
    const id = fromHex(`74${service.clientId.slice(0, 6)}${(end % 2 ** 32).toString(16).padStart(8, "0")}`);
    let result = await send({ type: "grantLease", id, seconds });
    if (result.type === "refused" && result.code === "LEASE_EXISTS") {
      // Another client may have taken the id, or another process may have a different clock, or have renewed the lease.
      const wantedMs = leftMs();
      const found = await send({ type: "lease", id, keys: false, after: null });
      const isOwn = found.type === "lease" && hex(found.lease.owner) === service.clientId;
      if (isOwn && found.lease.leftMs >= leftMs() && found.lease.leftMs <= wantedMs + 2_000) return hex(id);
      result = await send({ type: "grantLease", id: null, seconds });
    }
    try {
      return hex(expected("leaseGranted")(result).id);
    } catch (error) {
      throw withRefusal(error, { type: "grantLease", id, seconds });
    }
  }
}
