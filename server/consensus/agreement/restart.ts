/**
 * Derives from the journal at startup how far the replica has progressed and what it must not send (protocol section 4,
 * "Restart rules").
 */
import { assert, isRejection } from "../../../protocol/base/errors.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { type Certificate, decodeMessage, type Message } from "../../../protocol/ordering/messages.ts";
import type { JournaledInstance } from "./effects.ts";
import { isNewer } from "./selection.ts";

/**
 * The journal was lost, and the replica has not recovered yet. The numbers are the bounds that the others gave at some
 * start. Each start asks again, and uses `until` only to tell whether the loss reaches into a later view.
 */
export interface Forgotten {
  /** The last instance in which a vote may be forgotten. Null until peers have reported it. */
  readonly until: number | null;
  /** The regency floor. Only releases up to 0.4.0 read it. */
  readonly regency: number;
}

/** The contents of the stores at startup. */
export interface Durable {
  readonly regency: number;
  readonly wanted: number;
  /** The instance before the first record of the journal. */
  readonly base: number;
  readonly forgotten: Forgotten | null;
  /** The newest certificate whose record was truncated. A STOPDATA may need it. */
  readonly keptCertificate: Certificate | null;
  /** With an intact journal, how many members must report this replica's votes before it may vote. */
  readonly hear: number;
  readonly newest: JournaledInstance | null;
  readonly newestAccepted: JournaledInstance | null;
  /** The record of the last decided instance. */
  readonly lastRecord: JournaledInstance | null;
  /** The messages saved at a clean shutdown. Null after a crash; empty for a new cluster. */
  readonly cleanStop: readonly Uint8Array[] | null;
}

export interface Start {
  readonly lastDecided: Position;
  readonly regency: number;
  readonly wanted: number;
  readonly newest: JournaledInstance | null;
  readonly newestAccepted: JournaledInstance | null;
  readonly lastRecord: JournaledInstance | null;
  /** The newest certificate, even if its journal record was truncated. */
  readonly newestCertificate: Certificate | null;
  /** The newest journaled instance, or the journal's base if it has none. */
  readonly journaledUpTo: number;
  /** The view began in this process, and nothing on disk shows that messages were sent in it. */
  readonly fresh: boolean;
  readonly forgotten: Forgotten | null;
  readonly hear: number;
  /**
   * In `regency`, no new PROPOSE or WRITE is sent up to this instance. If i0 is the newest one in the journal:
   * - after a crash i0 + 1, where a vote may be forgotten;
   * - after a clean stop i0. The clean-stop record has the messages for i0 + 1, but none for a decided i0.
   */
  readonly abstainUntil: number;
  /** Messages from the clean-stop record. They are resent unchanged, because peers may have the originals. */
  readonly resend: readonly Message[];
  /** The clean-stop record must be erased before voting, or a later crash would look like a clean stop. */
  readonly eraseCleanStop: boolean;
}

/**
 * The last instance that is certainly decided. A record with a certificate may be only accepted, but then the instance
 * before it is decided, because no replica accepts i+1 before deciding i.
 */
export function decidedInstance(options: { applied: number; newest: JournaledInstance | null }): number {
  const { applied, newest } = options;
  if (!newest) return applied;
  // A record without a certificate is a batch that was learned as decided.
  return Math.max(applied, newest.certificate ? newest.instance - 1 : newest.instance);
}

export function regenciesIn(
  view: number,
  journaled: { readonly view: number; readonly regency: number; readonly wanted: number },
): { readonly regency: number; readonly wanted: number } {
  const { regency, wanted } = journaled;
  // Each view counts its regencies from 0, so those of another view do not apply.
  return journaled.view === view ? { regency, wanted } : { regency: 0, wanted: 0 };
}

/**
 * The start state for a view that this process has just reached. `returning` is set if the journal already had the end
 * of the previous view at startup: the replica may have voted in the new view, so it starts as after a crash. The
 * caller adds an unfinished recovery.
 */
export function startInView(at: {
  lastDecided: Position;
  newest: JournaledInstance | null;
  hear: number;
  returning: { readonly regency: number; readonly wanted: number } | null;
}): Start {
  const { lastDecided, newest, hear, returning } = at;
  return {
    lastDecided,
    regency: returning?.regency ?? 0,
    wanted: returning?.wanted ?? 0,
    newest,
    newestAccepted: null,
    lastRecord: null,
    newestCertificate: null,
    journaledUpTo: lastDecided.instance,
    fresh: returning === null,
    forgotten: null,
    hear,
    abstainUntil: returning ? lastDecided.instance + 1 : lastDecided.instance,
    resend: [],
    eraseCleanStop: false,
  };
}

export const UNBOUNDED: Forgotten = { until: null, regency: 0 };

/**
 * Resets a lost journal's `until` if it may have come from the members of an earlier view, who could not see beyond
 * `firstInstance`.
 */
export function forgottenFrom(firstInstance: number, forgotten: Forgotten | null): Forgotten | null {
  const earlier = firstInstance > 1 && forgotten?.until != null && forgotten.until <= firstInstance;
  return earlier ? UNBOUNDED : forgotten;
}

export function startOf(durable: Durable, lastDecided: Position): Start {
  const journaledUpTo = Math.max(durable.newest?.instance ?? 0, durable.base);
  const accepted = durable.newestAccepted?.certificate ?? null;
  const kept = durable.keptCertificate;
  const resend: Message[] = [];
  for (const bytes of durable.cleanStop ?? []) {
    const message = decodeMessage(bytes);
    assert(!isRejection(message), "the clean-stop record holds a malformed message");
    resend.push(message);
  }
  return {
    lastDecided,
    regency: durable.regency,
    wanted: durable.wanted,
    newest: durable.newest,
    newestAccepted: durable.newestAccepted,
    lastRecord: durable.lastRecord,
    newestCertificate: kept && isNewer(kept, accepted) ? kept : accepted,
    journaledUpTo,
    fresh: false,
    forgotten: durable.forgotten,
    hear: durable.hear,
    abstainUntil: durable.cleanStop ? journaledUpTo : journaledUpTo + 1,
    resend,
    eraseCleanStop: durable.cleanStop !== null,
  };
}
