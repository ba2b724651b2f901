/** From level 6 on, nobody takes over a lease (docs/internals/store.md, "Lease ids"). */
import { type Digest, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { decodeStoreCommand, decodeStoreResult } from "../../../protocol/store/store-commands.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import type { ExecutedCommand, ReplayedBatch, ReplayListener } from "./replay.ts";
import { leasesUsedBy } from "./rights.ts";

export class LeaseOwnersChecker implements ReplayListener {
  readonly #ofReplicas = new Set<string>();
  /** The client that has last chosen each id at level 6. */
  readonly #choosers = new Map<string, Digest>();

  batchEnded({ level = 0, commands }: ReplayedBatch): void {
    for (const executed of commands) this.#executed(executed, level >= LEVEL_6);
  }

  #executed({ instance, client, ...bytes }: ExecutedCommand, hardened: boolean): void {
    const command = decoded(() => decodeStoreCommand(bytes.command));
    const result = decodeStoreResult(bytes.result);
    if (isRejection(command) || result.type === "refused" || command.type === "revokeLeaseOf") return;
    const broken = (id: string, what: string) =>
      new Violation("leases", `in instance ${instance} client ${hex(client).slice(0, 8)} ${what}: ${hex(id)}`);
    if (command.type === "grantLease" && result.type === "leaseGranted") {
      const id = latin1(result.id);
      if (hardened && this.#ofReplicas.has(id)) throw broken(id, "got an id that the replicas had chosen before");
      this.#choosers.delete(id);
      if (command.id === null) this.#ofReplicas.add(id);
      else if (hardened) this.#choosers.set(id, client);
    }
    const foreign = leasesUsedBy(command, result).find((id) => (this.#choosers.get(id) ?? client) !== client);
    if (foreign !== undefined) throw broken(foreign, "used a lease whose id another client chose");
  }
}
