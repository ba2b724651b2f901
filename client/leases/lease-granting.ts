/**
 * Grants leases (docs/internals/store.md, "Lease ids"). Below level 6, replicas assign sequential ids, which are
 * guessable and repeat after a restore. The client revokes such a lease, and chooses a random id instead.
 */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { isCounted, randomReservedId } from "../../protocol/store/lease-ids.ts";
import type { StoreCommandOf, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { expected } from "../base/results.ts";

type Write = (command: StoreCommandOf<"grantLease" | "revokeLease">) => Promise<StoreResult>;

export class LeaseGranting {
  readonly #random: (lengthBytes: number) => Uint8Array;
  #choosesIds = false;

  constructor(random: (lengthBytes: number) => Uint8Array) {
    this.#random = random;
  }

  /** True if the client chooses lease ids itself, as it does below level 6. */
  get choosesIds(): boolean {
    return this.#choosesIds;
  }

  async grant(seconds: number, write: Write): Promise<StoreResultOf<"leaseGranted">> {
    if (this.#choosesIds) {
      const granted = await this.#choose(seconds, write);
      if (granted) return granted;
    }
    const granted = grantedOf(await write({ type: "grantLease", id: null, seconds }));
    if (!isCounted(latin1(granted.id))) return granted;
    this.#choosesIds = true;
    await write({ type: "revokeLease", id: granted.id });
    return this.grant(seconds, write);
  }

  /** Grants a lease with a random id. Null if the cluster has reached level 6 and refuses such ids. */
  async #choose(seconds: number, write: Write): Promise<StoreResultOf<"leaseGranted"> | null> {
    const result = await write({ type: "grantLease", id: bytesOf(randomReservedId(this.#random(8))), seconds });
    if (result.type !== "refused" || result.code !== "LEASE_EXISTS") return grantedOf(result);
    this.#choosesIds = false;
    return null;
  }
}

const grantedOf = expected("leaseGranted");
