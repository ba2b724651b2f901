/**
 * Decides which changes of a watch are proven (docs/internals/store.md, "Watches"). One member, the *sender*, sends the
 * changes. Every member sends reports, each with a digest of the changes since its last one; members need not report at
 * the same revisions. A member has *confirmed* changes if its digest equals that of the sender's changes.
 *
 * Invariants:
 * 1. Changes are proven up to the revision that a quorum has confirmed. So they really happened, and no quorum can give
 *    an older answer to a later read.
 * 2. A proven change never changes again.
 * 3. Changes are returned once and in the order of the history.
 */

import { countBefore } from "../../protocol/base/binary-search.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import {
  encodeStoreResult,
  type StampedChange,
  type StoreResult,
  type WireChange,
} from "../../protocol/store/store-commands.ts";
import { credibleMaximum } from "../requests/quorum.ts";

/** The maximum size of unconfirmed changes. All changes of one revision must fit, with `CHANGE_BYTES` each. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
/** The maximum number of reports that are kept for a member that is ahead of the sender. */
const WAITING_MAX = 4_096;
/** The size of the digest cache; members often confirm the same interval. */
const DIGESTS_MAX = 32;
/** Approximate memory per change, excluding key and value. */
const CHANGE_BYTES = 128;
const STAMP_HELD_BYTES = 96;

/** A member's digest of the changes since its last report, up to revision `upTo`. */
export interface Report {
  readonly upTo: number;
  /** SHA-256 of the encoded changes in this interval. */
  readonly digest: Digest;
}

/** The sender's report. The client computes its digest from the received bytes. */
export interface Supply extends Report {
  readonly after: number;
  readonly changes: readonly WireChange[];
}

interface Member {
  /**
   * Reports count only in state `asked`. `contradicts`: the member's changes differ from the sender's. `absent`: not
   * asked, or unresponsive.
   */
  state: "absent" | "asked" | "contradicts";
  confirmed: number;
  /** Reports that are ahead of the sender. The first begins after `confirmed`. */
  readonly waiting: Report[];
  /** True if reports were dropped after those in `waiting`, so that the member must be asked again. */
  overflowed: boolean;
  /** The first and last revision of its newest report. */
  newestFrom: number;
  newestUpTo: number;
}

export interface Proven {
  readonly upTo: number;
  readonly changes: readonly WireChange[];
}

interface ProofOptions {
  readonly crypto: Pick<Crypto, "sha256">;
  readonly view: View;
  readonly after: number;
  /** If true, all changes are `StampedChange`s. */
  readonly stamps?: boolean | undefined;
}

export class Proof {
  readonly #crypto: Pick<Crypto, "sha256">;
  readonly #view: View;
  readonly #stamps: boolean;
  readonly #members: readonly Member[];
  /** The sender's changes, kept in order until all members confirm them. */
  readonly #changes: WireChange[] = [];
  #bytes = 0;
  /** The sender has sent all changes up to this revision. */
  #sent: number;
  #proven: number;
  #taken: number;
  /** Digests by interval: `4-9` means revisions 5 to 9. */
  readonly #digests = new Map<string, Digest>();

  constructor({ crypto, view, after, stamps = false }: ProofOptions) {
    this.#stamps = stamps;
    this.#crypto = crypto;
    this.#view = view;
    this.#sent = after;
    this.#proven = after;
    this.#taken = after;
    this.#members = view.members.map(() => ({
      state: "absent",
      confirmed: after,
      waiting: [],
      overflowed: false,
      newestFrom: after,
      newestUpTo: after,
    }));
  }

  /** A quorum has confirmed the changes up to this revision. */
  get proven(): number {
    return this.#proven;
  }

  get sent(): number {
    return this.#sent;
  }

  get isAhead(): boolean {
    return this.#members.some(({ confirmed, waiting }) => confirmed > this.#proven || waiting.length > 0);
  }

  /** Records a request for the changes after `proven`. Answers to earlier requests no longer count. */
  asked(position: number): void {
    this.#restart(position, "asked");
  }

  /** Stops retaining changes for the member until it is asked again. */
  lost(position: number): void {
    this.#restart(position, "absent");
  }

  #restart(position: number, state: Member["state"]): void {
    const member = this.#members[position];
    if (member === undefined) return;
    member.state = state;
    member.confirmed = this.#proven;
    member.waiting.length = 0;
    member.overflowed = false;
    member.newestUpTo = this.#proven;
    this.#forget();
  }

  contradicts(position: number): boolean {
    return this.#members[position]?.state === "contradicts";
  }

  report(position: number, report: Report): void {
    const member = this.#members[position];
    if (member?.state !== "asked") return;
    const last = member.newestUpTo;
    // A member without new changes may repeat its last revision.
    if (report.upTo === last) return;
    if (report.upTo < last) {
      contradict(member);
      return;
    }
    member.newestFrom = last + 1;
    member.newestUpTo = report.upTo;
    // This is no contradiction: on a slow link, digests run far ahead of any sender.
    member.overflowed ||= member.waiting.length >= WAITING_MAX;
    if (member.overflowed) return;
    member.waiting.push(report);
    this.#judge(member);
    this.#advance();
  }

  supply(position: number, supply: Supply): void {
    const sender = this.#members[position];
    if (sender?.state !== "asked") return;
    if (!this.#continues(supply)) {
      contradict(sender);
      return;
    }
    const { after, upTo, digest, changes } = supply;
    const [first] = changes;
    if (first !== undefined) this.#add(changes, first.revision);
    // The sender's digest covers exactly this interval, so cache it.
    if (after === this.#sent) this.#keepDigest(nameOf(after, upTo), digest);
    this.#sent = Math.max(this.#sent, upTo);
    this.report(position, supply);
    for (const member of this.#members) this.#judge(member);
    this.#advance();
  }

  /** Whether the changes are in order, none is after `upTo`, and all are newer than those sent or proven. */
  #continues({ upTo, changes }: Supply): boolean {
    let last = Math.max(this.#sent, this.#proven) + 1;
    for (const { revision } of changes) {
      if (revision < last || revision > upTo) return false;
      last = revision;
    }
    return true;
  }

  #add(changes: readonly WireChange[], from: number): void {
    assert(from > this.#proven, "a proven change never changes");
    assert(from > (this.#changes.at(-1)?.revision ?? -1), "changes are kept in the order of the history");
    for (const change of changes) {
      this.#changes.push(change);
      this.#bytes += bytesOf(change);
    }
    this.#digests.clear();
    // A member that confirmed "no change from 5 to 9" contradicts a change at 7, so its confirmation is cut back to 6.
    for (const member of this.#members) {
      if (member.confirmed < from) continue;
      contradict(member);
      member.confirmed = from - 1;
    }
  }

  #judge(member: Member): void {
    for (let first = member.waiting[0]; first !== undefined; first = member.waiting[0]) {
      if (this.#digestOf(member.confirmed, first.upTo) === first.digest) {
        member.confirmed = first.upTo;
        member.waiting.shift();
        continue;
      }
      if (first.upTo <= this.#sent) contradict(member);
      return;
    }
  }

  #digestOf(after: number, upTo: number): Digest {
    const name = nameOf(after, upTo);
    const known = this.#digests.get(name);
    if (known !== undefined) return known;
    const changes = this.#changes.slice(this.#indexAfter(after), this.#indexAfter(upTo));
    const report: StoreResult = this.#stamps
      ? { type: "stampedChanges", after, upTo, changes: changes as StampedChange[] }
      : { type: "changes", after, upTo, changes };
    const digest = this.#crypto.sha256(encodeResults([encodeStoreResult(report)]));
    this.#keepDigest(name, digest);
    return digest;
  }

  #keepDigest(name: string, digest: Digest): void {
    if (this.#digests.size >= DIGESTS_MAX) this.#digests.clear();
    this.#digests.set(name, digest);
  }

  #advance(): void {
    const confirmed = this.#members.map((member) => member.confirmed).sort((a, b) => b - a);
    this.#proven = Math.max(this.#proven, confirmed[this.#view.quorum - 1] ?? 0);
  }

  take(): Proven | null {
    const upTo = this.#proven;
    if (upTo === this.#taken) return null;
    const confirming = this.#members.filter(({ confirmed }) => confirmed >= upTo).length;
    assert(upTo > this.#taken && confirming >= this.#view.quorum, "changes are returned once, when Q confirm them");
    const changes = this.#changes.slice(this.#indexAfter(this.#taken), this.#indexAfter(upTo));
    this.#taken = upTo;
    this.#forget();
    return { upTo, changes: this.#stamps ? eachStamped(changes as StampedChange[]) : changes };
  }

  /**
   * The revision up to which a weak quorum reports changes that the sender has not sent. 0 if none are missing,
   * Infinity if the sender is wrong.
   */
  get missing(): number {
    const claims = this.#members.map(({ state, waiting }) =>
      state === "contradicts" ? Number.POSITIVE_INFINITY : (waiting[0]?.upTo ?? 0),
    );
    return credibleMaximum(this.#view, claims);
  }

  /**
   * An unproven revision that the watch must reach to deliver the newest change that a weak quorum reports, or 0. The
   * end of a report would be too high: the other members may not mention revisions without changes for 10 s.
   */
  get pending(): number {
    const claims = this.#members.map(({ waiting, newestFrom, confirmed }) =>
      waiting.length > 0 ? newestFrom : (this.#changes[this.#indexAfter(confirmed) - 1]?.revision ?? 0),
    );
    const revision = credibleMaximum(this.#view, claims);
    return revision > this.#proven ? revision : 0;
  }

  /**
   * The members in `behind` must be asked again: those whose next report was dropped and, if the buffer is full, the
   * lagging ones, for which no changes are retained any more. `room` is false if it is still full.
   */
  makeRoom(): { readonly room: boolean; readonly behind: readonly number[] } {
    const behind: number[] = [];
    const isFull = this.#bytes > HELD_BYTES_MAX;
    for (const [position, { state, confirmed, overflowed, waiting }] of this.#members.entries()) {
      const isBehind = (isFull && confirmed < this.#taken) || (overflowed && waiting.length === 0);
      if (state !== "asked" || !isBehind) continue;
      this.lost(position);
      behind.push(position);
    }
    return { room: this.#bytes <= HELD_BYTES_MAX, behind };
  }

  /** Drops changes that were returned and that all asked members have confirmed. */
  #forget(): void {
    let needed = this.#taken;
    for (const { state, confirmed } of this.#members) if (state === "asked") needed = Math.min(needed, confirmed);
    for (const change of this.#changes.splice(0, this.#indexAfter(needed))) this.#bytes -= bytesOf(change);
  }

  #indexAfter(revision: number): number {
    return countBefore(this.#changes, (change) => change.revision <= revision);
  }
}

/** In a report, only the first change of each revision carries the stamp. */
function eachStamped(changes: readonly StampedChange[]): StampedChange[] {
  let first: StampedChange | undefined;
  return changes.map((change) => {
    if (first?.revision !== change.revision) first = change;
    return { ...change, timeMs: first.timeMs, writer: first.writer };
  });
}

function nameOf(after: number, upTo: number): string {
  return `${after}-${upTo}`;
}

function contradict(member: Member): void {
  member.state = "contradicts";
  member.waiting.length = 0;
}

export function bytesOf(change: WireChange): number {
  return CHANGE_BYTES + change.key.length + (change.value?.length ?? 0) + ("writer" in change ? STAMP_HELD_BYTES : 0);
}
