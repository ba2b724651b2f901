/**
 * Shares leases below level 9, where the replicas cannot (docs/internals/store.md, "Keys with a TTL"). The id of a
 * lease follows from its rounded end on this machine's clock and from the client's secret key, so only processes with
 * that key can predict it.
 */
import { concat, hex, utf8 } from "../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommand, StoreResult } from "../../protocol/store/store-commands.ts";
import { roundedEndMs } from "../../protocol/store/ttl-step.ts";
import type { CallOptions } from "../base/kv-types.ts";
import { withRefusal } from "../base/refusals.ts";
import { expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";

/** How many ids are tried for one end, before the replicas choose one that no other process finds. */
const IDS_PER_END = 8;
/** The first byte of an id. It keeps clear of the ids that the replicas choose. */
const MARK = Uint8Array.of(0x74);

export interface SharedLease {
  readonly id: Uint8Array;
  /** The time that was left when the replicas answered. */
  readonly leftMs: number;
}

interface Wanted {
  readonly ttl: number;
  readonly rest: () => CallOptions;
  /** Whether an existing lease lasts long enough, and not too long. */
  readonly suits: (lease: SharedLease) => boolean;
}

export async function chooseLease(commands: Commands, { ttl, rest, suits }: Wanted): Promise<SharedLease> {
  const { clock, service } = commands;
  // Sending one of these commands twice leaves at most an empty lease, so their outcome is never unknown.
  const send = (command: StoreCommand) =>
    commands.repeat(
      rest(),
      () => command,
      (result: StoreResult) => result,
    );
  const nowMs = clock.wallMs();
  const endMs = roundedEndMs(nowMs, ttl);
  const seconds = Math.min(LEASE_SECONDS_MAX, Math.ceil((endMs - nowMs) / 1_000));
  for (let tried = 0; ; tried++) {
    const digest = service.secretDigest(utf8(`ttl ${hex(service.view.cluster)} ${endMs} ${tried}`));
    const id = tried < IDS_PER_END ? concat([MARK, digest.subarray(0, 7)]) : null;
    const grant = { type: "grantLease", id, seconds } as const;
    const result = await send(grant);
    if (id === null || result.type !== "refused" || result.code !== "LEASE_EXISTS") {
      try {
        return { id: expected("leaseGranted")(result).id, leftMs: 1_000 * seconds };
      } catch (error) {
        throw withRefusal(error, grant);
      }
    }
    // The lease may have been renewed, or granted by another clock or before an outage. After a revocation, another
    // client may have the id.
    const found = await send({ type: "lease", id, keys: false, after: null });
    if (found.type === "lease" && hex(found.lease.owner) === service.clientId && suits(found.lease)) return found.lease;
  }
}
