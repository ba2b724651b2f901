/** Grants, renews, revokes and lists leases (docs/internals/store.md, "Leases"). */

import { fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { isCounted } from "../../protocol/store/lease-ids.ts";
import { leaseIdOf } from "../base/arguments.ts";
import type {
  CallOptions,
  DeletedRange,
  LeaseState,
  ReadOptions,
  RevokeOptions,
  WriteOptions,
} from "../base/kv-types.ts";
import { Lease, type LeaseId } from "../base/lease.ts";
import { expected, levelTooLow, refusal } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { keptOf, LeaseGroup, renewalMsMaxOf, safeMsOf } from "./lease-group.ts";

export class Leases {
  readonly #commands: Commands;
  readonly #groups: LeaseGroup[] = [];
  #closed = false;

  constructor(commands: Commands) {
    this.#commands = commands;
  }

  async grant(seconds: number, options: WriteOptions): Promise<Lease> {
    const sentAt = this.#commands.clock.monotonicMs();
    const command = { type: "grantLease", id: null, seconds } as const;
    const granted = await this.#commands.write(options, () => command, expected("leaseGranted"));
    // Another client could guess such an id, and take it over when the lease ends. The empty lease just expires.
    if (isCounted(latin1(granted.id))) throw levelTooLow(SINCE.protectedLeases);
    return this.#keep(hex(granted.id), granted.seconds, sentAt);
  }

  #keep(id: LeaseId, seconds: number, sentAt: number): Lease {
    const safeUntil = sentAt + safeMsOf(seconds);
    const kept = { id, seconds, safeUntil, over: new AbortController() };
    this.#groupWithRoom().add(kept, sentAt);
    if (this.#closed) this.close();
    const lease: Lease = new Lease(kept, async () => void (await this.release(lease, {})));
    return lease;
  }

  /**
   * Waits for the cluster, and resumes a lease that was abandoned after failed renewals. Returns null if it has ended.
   */
  async resume(lease: Lease, signal: AbortSignal): Promise<Lease | null> {
    const { clock } = this.#commands;
    for (;;) {
      const sentAt = clock.monotonicMs();
      const command = () => ({ type: "keepLeases" as const, ids: [leaseIdOf(lease)] });
      const [seconds] = await this.#commands.repeat({ signal, timeoutMs: Number.POSITIVE_INFINITY }, command, keptOf);
      if (!seconds) return null;
      // Repeat a renewal that was so slow that little of the TTL is left.
      if (clock.monotonicMs() < sentAt + safeMsOf(seconds) / 2) return this.#keep(lease.id, seconds, sentAt);
    }
  }

  /** Stops renewing a lease, and aborts its signal. */
  abandon({ id }: Lease, reason: QuorateError): void {
    for (const group of this.#groups) group.end(id, reason);
  }

  /** Renews any lease of this client once. Returns its TTL in seconds. @throws QuorateError LEASE_NOT_FOUND */
  async renew(lease: LeaseId | Lease, options: CallOptions): Promise<number> {
    const command = () => ({ type: "keepLeases" as const, ids: [leaseIdOf(lease)] });
    const [seconds] = await this.#commands.repeat(options, command, keptOf);
    if (seconds) {
      this.#commands.service.noticeWithin(renewalMsMaxOf(seconds));
      return seconds;
    }
    const id = typeof lease === "string" ? lease : lease.id;
    throw new QuorateError("LEASE_NOT_FOUND", `lease ${id} does not exist; it may have expired or been revoked`);
  }

  revoke(lease: LeaseId | Lease, { owner, ...options }: RevokeOptions): Promise<DeletedRange> {
    const command = () =>
      owner === undefined
        ? ({ type: "revokeLease", id: leaseIdOf(lease) } as const)
        : ({ type: "revokeLeaseOf", id: leaseIdOf(lease), owner: fromHex(owner) } as const);
    return this.#commands.write(options, command, (result) => {
      if (result.type !== "leaseRevoked") throw refusal(result);
      return asResult({ deleted: result.deleted, revision: BigInt(result.revision) });
    });
  }

  async *list(options: ReadOptions): AsyncGenerator<LeaseState, void, undefined> {
    let after: Uint8Array | null = null;
    for (;;) {
      const command = () => ({ type: "leases", after }) as const;
      const page = await this.#commands.read(options, command, expected("leases"));
      for (const { id, owner, ...times } of page.leases) yield { id: hex(id), owner: hex(owner), ...times };
      const last = page.leases.at(-1);
      if (!page.more || last === undefined) return;
      after = last.id;
    }
  }

  close(): void {
    this.#closed = true;
    for (const group of this.#groups) group.close();
  }

  #groupWithRoom(): LeaseGroup {
    const found = this.#groups.find(({ isFull }) => !isFull);
    if (found) return found;
    const group = new LeaseGroup(this.#commands, this.#groups.length);
    this.#groups.push(group);
    return group;
  }

  /** Returns the number of deleted keys. */
  async release(lease: Lease, options: CallOptions): Promise<number> {
    this.abandon(lease, new QuorateError("LEASE_NOT_FOUND", "the lease was released"));
    try {
      return (await this.revoke(lease.id, options)).deleted;
    } catch (error) {
      if (!hasCode(error, "LEASE_NOT_FOUND")) throw error;
      return 0;
    }
  }
}
