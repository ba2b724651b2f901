/** Chooses the id of a replica that will join, and rejects an id or address that is already taken or invalid. */
import { addressUsed } from "../../protocol/membership/next-view.ts";
import type { Address } from "../../protocol/membership/reconfiguration.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { usageError } from "../terminal/exit.ts";

export interface JoinRequest {
  /** By default the lowest id that was never used. */
  readonly id: ReplicaId | undefined;
  readonly address: Address;
  /** The member being replaced, whose address the new replica may reuse. */
  readonly replaces: ReplicaId | undefined;
}

/** @throws CommandExit (usage) */
export function chooseReplicaId(view: View, { id = view.idsBelow, address, replaces }: JoinRequest): ReplicaId {
  if (id < view.idsBelow) {
    throw usageError(`--id ${id}: ids below ${view.idsBelow} were used before and cannot be used again; omit --id`);
  }
  if (replaces !== undefined && !memberOf(view, replaces)) {
    const ids = view.members.map((member) => member.id).join(", ");
    throw usageError(`--replaces ${replaces}: this replica is not a member; the members are ${ids}`);
  }
  const inTheWay = view.members.find((member) => member.id !== replaces && addressUsed([member], address));
  if (!inTheWay) return id;
  const { host, clientPort, peerPort, adminPort } = inTheWay;
  const why = `replica ${inTheWay.id} listens on ${host}, ports ${clientPort}, ${peerPort}, ${adminPort}`;
  throw usageError(`${why}; choose other ports with --base-port, or use --replaces ${inTheWay.id} to replace it`);
}
