/**
 * A fetched state may still be wrong when it is installed (decision 021). The note "settled" in the state store names
 * the instance after which it is known to be correct. Until that is executed, the replica answers no reads, sends no
 * results, and signs no roots. Its own executor may have false memory, so it executes nothing: `settle` executes that
 * instance exactly as the trial did, and the replica then loads the result.
 */
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { StateStore, Storage } from "../../storage/base/contract.ts";
import { type ForeignOptions, ForeignState, UnusableState } from "../foreign/foreign-state.ts";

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

export function isUnsettled(state: Pick<StateStore, "note" | "applied">): boolean {
  return state.applied.instance < settledFrom(state);
}

/**
 * Executes the journal on an unsettled state until it is correct, but not beyond `decided`.
 * @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED, STORAGE_FULL, LEVEL_UNKNOWN
 */
export async function settle(options: ForeignOptions, { journal, state }: Storage, decided: number): Promise<void> {
  const foreign = new ForeignState(state, options);
  try {
    for (let instance = state.applied.instance + 1; instance <= Math.min(decided, settledFrom(state)); instance++) {
      const record = await journal.read(instance);
      if (!record) throw unsettledFailure(`the journal lacks instance ${instance}`);
      await foreign.execute({ instance, bytes: record.batch, digest: record.digest });
    }
    await foreign.finish();
  } catch (error) {
    throw error instanceof UnusableState ? (error.unsupported ?? unsettledFailure(error.cause)) : error;
  }
}

/** Makes the host discard the state. If the process exited instead, the same entries would end every later one. */
export function unsettledFailure(cause: unknown): QuorateError {
  const message = `the fetched state failed before it was confirmed (${String(cause)})`;
  return new QuorateError("STORAGE_DAMAGED", message, { store: "state" }, cause);
}
