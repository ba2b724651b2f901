/**
 * A fetched state may still be wrong when it is installed (decision 021). The note "settled" in the state store names
 * the instance after which it is known to be correct. Until that is executed, the replica answers no reads, sends no
 * results, and signs no roots.
 */
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { StateStore } from "../../storage/base/contract.ts";

const NOTE = "settled";

export async function noteSettled(state: Pick<StateStore, "writeNote">, instance: number): Promise<void> {
  await state.writeNote(NOTE, new Writer(8).u53(instance).finish());
}

/** The instance after which the fetched state is known to be correct, or 0 if it already is. */
export function settledFrom(state: Pick<StateStore, "note">): number {
  const note = state.note(NOTE);
  if (!note) return 0;
  const instance = decoded(() => new Reader(note).u53());
  // Checksums catch corruption, so a malformed note is a bug. Never trust the state in that case.
  return isRejection(instance) ? Number.MAX_SAFE_INTEGER : instance;
}
