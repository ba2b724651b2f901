/**
 * The restart rules (protocol section 4, "Restart rules"). They derive from a journal how far a replica has come, and which
 * messages it must not send. All functions here are pure and have their own tests.
 */
import { assert, isRejection } from "../../../protocol/base/errors.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { type Certificate, decodeMessage, type Message } from "../../../protocol/ordering/messages.ts";
import type { JournaledInstance } from "./contract.ts";
import { isNewer } from "./selection.ts";

/**
 * The instances and regencies in which a replica that lost its journal sends no vote, proposal or SYNC. It may have sent a message there
 * and forgotten it, and a new message could contradict the forgotten one.
 */
export interface Forgotten {
  /**
   * The replica is silent in every instance up to this one. Null if nobody has told the replica yet up to which instance it may have voted.
   * Then it is silent in every instance.
   */
  readonly until: number | null;
  /** The replica is also silent in every regency below this one. */
  readonly regency: number;
}

/** The data that the journal and the state store contain at the start. */
export interface Durable {
  readonly regency: number;
  /** The highest regency that this replica has asked for in this view. */
  readonly wanted: number;
  /** The instance before the first record of the journal. */
  readonly base: number;
  readonly forgotten: Forgotten | null;
  /** The newest certificate whose record was removed from the journal. This replica needs it for a STOPDATA if it has no newer one. */
  readonly keptCertificate: Certificate | null;
  /**
   * Before this replica votes, this many other members must say which of its votes they remember. This number applies if the replica still
   * has its journal.
   */
  readonly hear: number;
  readonly newest: JournaledInstance | null;
  /** The newest record with a valid certificate: the newest batch that this replica has accepted. */
  readonly newestAccepted: JournaledInstance | null;
  /** The record of the last decided instance, if the journal holds it. */
  readonly lastRecord: JournaledInstance | null;
  /** The messages of the clean-stop record; null if the replica did not stop cleanly. For a new cluster the list is empty. */
  readonly cleanStop: readonly Uint8Array[] | null;
}

export interface Start {
  readonly lastDecided: Position;
  readonly regency: number;
  /** The highest regency that this replica has asked for. Other members may have installed it. */
  readonly wanted: number;
  readonly newest: JournaledInstance | null;
  readonly newestAccepted: JournaledInstance | null;
  readonly lastRecord: JournaledInstance | null;
  /** The newest certificate that this replica has, even if the record of this certificate was removed from the journal. */
  readonly newestCertificate: Certificate | null;
  /** The newest instance in the journal. If the journal has no instance yet, this is the instance after which it begins. */
  readonly journaledUpTo: number;
  /**
   * True if this process was already running when the replica reached this view, and nothing on its disk shows that it has sent messages in
   * this view.
   */
  readonly fresh: boolean;
  readonly forgotten: Forgotten | null;
  readonly hear: number;
  /**
   * In `regency`, this replica sends no new PROPOSE, SYNC or WRITE for any instance up to this one. The number depends on the last stop and
   * on i0, the newest instance in the journal:
   *  - After a crash, `abstainUntil` is i0 + 1. This replica may have voted in i0 + 1 and forgotten that vote.
   *  - After a clean stop, `abstainUntil` is i0. The clean-stop record has this replica's messages for i0 + 1, so they are not forgotten.
   *    If i0 was already decided at the stop, the clean-stop record does not have the messages for i0. So this replica sends no new
   *    messages for i0.
   */
  readonly abstainUntil: number;
  /**
   * This replica's own PROPOSE and WRITE messages from the clean-stop record. They must be sent again without any change, because other
   * members may already have the first copies.
   */
  readonly resend: readonly Message[];
  /**
   * True if there is a clean-stop record. This replica must erase it on disk before it sends a new vote. Otherwise, after a crash, the next
   * start would trust this record, which does not contain the new vote.
   */
  readonly eraseCleanStop: boolean;
}

/**
 * Returns the last instance that is certainly decided. `applied` is the last instance in the stored state, and `newest` is the newest
 * record in the journal. If this record has no certificate, its batch is decided. If it has one, this replica has accepted the batch, but
 * perhaps the batch is not decided. Then the instance before it is certainly decided, because no replica accepts instance i+1 before it
 * decides i. In cft mode a certificate has no votes, but it means the same.
 */
export function decidedInstance(options: { applied: number; newest: JournaledInstance | null }): number {
  const { applied, newest } = options;
  if (!newest) return applied;
  return Math.max(applied, newest.certificate ? newest.instance - 1 : newest.instance);
}

/** Returns the regencies of this view that the journal records: the installed one, and the highest one that this replica asked for. */
export function regenciesIn(
  view: number,
  journaled: { readonly view: number; readonly regency: number; readonly wanted: number },
): { readonly regency: number; readonly wanted: number } {
  const { regency, wanted } = journaled;
  return journaled.view === view ? { regency, wanted } : { regency: 0, wanted: 0 };
}

/**
 * Returns the data with which this replica starts in a new view, when this process has just reached that view. The view begins after
 * `lastDecided`. Normally `returning` is null, and this replica has sent nothing in the new view. But its disk may have been restored to an
 * older state. So this replica asks the other members which of its votes they remember, as at every start.
 *
 * There is one exception: when this process opened the journal, the journal already contained the end of the previous view. Then this
 * replica may have voted in the new view before it lost its state. So `returning` has the regencies that the journal records for the new
 * view, and this replica starts as after a crash.
 */
export function startInView(at: {
  lastDecided: Position;
  newest: JournaledInstance | null;
  hear: number;
  forgotten: Forgotten | null;
  returning: { readonly regency: number; readonly wanted: number } | null;
}): Start {
  const { lastDecided, newest, hear, forgotten, returning } = at;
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
    forgotten,
    hear,
    abstainUntil: returning ? lastDecided.instance + 1 : lastDecided.instance,
    resend: [],
    eraseCleanStop: false,
  };
}

/** This replica has lost its journal, or its journal is too old. No other member has told it yet up to which instance it may have voted. */
const UNBOUNDED: Forgotten = { until: null, regency: 0 };

/**
 * Returns what is still forgotten in the next view, when a view ends with instance `end`. The members of the old view have said up to which
 * instance this replica may have voted (`until`). If this is at most `end`, this replica sent nothing in a later view, so nothing is
 * forgotten there. Otherwise this replica must ask the members of the next view as well.
 */
export function forgottenAfter(end: number, forgotten: Forgotten | null): Forgotten | null {
  const bounded = forgotten === null || (forgotten.until !== null && forgotten.until <= end);
  return bounded ? null : UNBOUNDED;
}

/**
 * Returns what is forgotten when a replica starts in a view that began with `firstInstance`. If `until` is at most `firstInstance`, only
 * the members of an earlier view have been asked, and they know nothing about votes in this view. So this replica must ask the members of
 * this view.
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
