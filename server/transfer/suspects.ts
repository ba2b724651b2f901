/**
 * The members whose unconfirmed entries or trial batch were in memory when a process ended, oldest first. No `catch`
 * covers an exhausted heap or a hang, so this note keeps the next process from choosing the same member first. It
 * accuses nobody: the process may have ended for any reason. It is stored with the current state, and so ends with the
 * transfer.
 */
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { StateStore } from "../../storage/base/contract.ts";

const NOTE = "suspects";
const ID_BYTES = 4;

export function readSuspects(state: Pick<StateStore, "note">): ReplicaId[] {
  const reader = new Reader(state.note(NOTE) ?? new Uint8Array(0));
  const suspects: ReplicaId[] = [];
  while (reader.left >= ID_BYTES) suspects.push(reader.u32());
  return suspects;
}

export function writeSuspects(state: Pick<StateStore, "writeNote">, suspects: readonly ReplicaId[]): Promise<void> {
  const writer = new Writer(ID_BYTES);
  for (const id of suspects) writer.u32(id);
  return state.writeNote(NOTE, suspects.length > 0 ? writer.finish() : null);
}
