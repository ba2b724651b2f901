/**
 * A fetched state may still be wrong when a replica installs it (decision 021 says why). The note "settled" in the state store
 * (`StateStore.note`) contains the number of the instance after which the state is certainly right. Until the replica has executed this
 * instance, it answers no reads from the state, sends no results, and signs no roots of the state.
 */
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { StateStore } from "../../storage/base/contract.ts";

const NOTE = "settled";

export async function noteSettled(state: Pick<StateStore, "writeNote">, instance: number): Promise<void> {
  await state.writeNote(NOTE, new Writer(8).u53(instance).finish());
}

/** Returns the instance after which the state is certainly right, or 0 if it is right already. */
export function settledFrom(state: Pick<StateStore, "note">): number {
  const note = state.note(NOTE);
  if (!note) return 0;
  const instance = decoded(() => new Reader(note).u53());
  // The store finds damaged notes with a checksum, so a note that cannot be decoded is a bug. In this case, this replica never treats the
  // state as right.
  return isRejection(instance) ? Number.MAX_SAFE_INTEGER : instance;
}
