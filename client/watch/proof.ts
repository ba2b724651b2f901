/**
 * Decides which changes of a watch are proven (docs/internals/store.md, "Watches"). This module uses neither time nor network.
 *
 * One member, the sender, sends the changes themselves. Every member, also the sender, sends reports (`Report`). A report covers the
 * revisions after the member's last report, up to the revision that it names, and it contains a digest of all changes at these revisions.
 * This module computes the same digest from the changes that the sender sent. If the two digests are equal, the member has confirmed these
 * changes (`confirmed`). The members need not report at the same revisions.
 *
 * Invariants:
 * 1. Changes are proven up to the revision that a quorum has confirmed. So these changes really happened, and no quorum can give an older
 *    answer to a later read.
 * 2. A proven change never changes again.
 * 3. Changes are returned once and in the order of the history.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import { encodeStoreResult, type WireChange } from "../../protocol/store/store-commands.ts";
import { credibleMaximum } from "../requests/quorum.ts";

/**
 * The maximum bytes of changes that are kept in memory until the members have confirmed these changes. All changes of one revision must fit,
 * with `CHANGE_BYTES` for each of them.
 */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
/**
 * A member can confirm changes before the sender has sent them. This is the maximum number of such reports that are kept for each member.
 */
const WAITING_MAX = 4_096;
/** How many digests are kept. Members often confirm the same interval of revisions, and then one digest is enough for all of them. */
const DIGESTS_MAX = 32;
/** The approximate memory that a change needs, without key and value. */
const CHANGE_BYTES = 128;

/** A member's report about changes. It covers the revisions after the member's last report, up to `upTo`. */
export interface Report {
  readonly upTo: number;
  /** The SHA-256 digest of the result that contains all changes in this report. */
  readonly digest: Digest;
}

/**
 * What the sender reports: all changes after the revision `after`, up to `upTo`. The client has computed the digest from the bytes that it
 * received.
 */
export interface Supply extends Report {
  readonly after: number;
  readonly changes: readonly WireChange[];
}

interface Member {
  /**
   * - `asked`: the member was asked for changes, and its reports count.
   * - `contradicts`: the member reported other changes than the sender sent. Its later reports are ignored.
   * - `absent`: the member was not asked, or it does not answer.
   */
  state: "absent" | "asked" | "contradicts";
  confirmed: number;
  /**
   * The member's reports that this module cannot check yet, because the sender has not sent all changes that they cover. The first of these
   * reports covers the changes after `confirmed`.
   */
  readonly waiting: Report[];
}

/** Proven changes. There are no other changes up to the revision `upTo`. */
export interface Proven {
  readonly upTo: number;
  readonly changes: readonly WireChange[];
}

export class Proof {
  readonly #crypto: Pick<Crypto, "sha256">;
  readonly #view: View;
  readonly #members: readonly Member[];
  /** The changes that the sender sent, in order. Each change is kept until the other members have confirmed it. */
  readonly #changes: WireChange[] = [];
  #bytes = 0;
  /** The sender has sent all changes up to this revision. */
  #sent: number;
  #proven: number;
  #taken: number;
  /** Digests of all changes in an interval of revisions. The key names the interval, for example `4-9` for the revisions 5 to 9. */
  readonly #digests = new Map<string, Digest>();

  /** The watch begins with the first change whose revision is higher than `after`. */
  constructor({ crypto, view, after }: { crypto: Pick<Crypto, "sha256">; view: View; after: number }) {
    this.#crypto = crypto;
    this.#view = view;
    this.#sent = after;
    this.#proven = after;
    this.#taken = after;
    this.#members = view.members.map(() => ({ state: "absent", confirmed: after, waiting: [] }));
  }

  /** A quorum has confirmed all changes up to this revision. A member that is asked now confirms only changes after this revision. */
  get proven(): number {
    return this.#proven;
  }

  /** If the sender is correct, it has sent all changes up to this revision. */
  get sent(): number {
    return this.#sent;
  }

  /** True if a member has reported more than a quorum has confirmed. */
  get isAhead(): boolean {
    return this.#members.some(({ confirmed, waiting }) => confirmed > this.#proven || waiting.length > 0);
  }

  /** Call this when the client has asked the member for the changes after `proven`. Answers to earlier requests do not count any more. */
  asked(position: number): void {
    this.#restart(position, "asked");
  }

  /** Call this when the connection to the member was lost. Until the client asks this member again, no changes are kept for it. */
  lost(position: number): void {
    this.#restart(position, "absent");
  }

  #restart(position: number, state: Member["state"]): void {
    const member = this.#members[position];
    if (member === undefined) return;
    member.state = state;
    member.confirmed = this.#proven;
    member.waiting.length = 0;
    this.#forget();
  }

  /** Returns true if this member has reported other changes than the sender sent. */
  contradicts(position: number): boolean {
    return this.#members[position]?.state === "contradicts";
  }

  /** Handles a member's next report (`Report`). It contains a digest of all changes after the member's last report. */
  report(position: number, report: Report): void {
    const member = this.#members[position];
    if (member?.state !== "asked") return;
    const last = member.waiting.at(-1)?.upTo ?? member.confirmed;
    // A member that has nothing new may repeat its last revision.
    if (report.upTo === last) return;
    if (report.upTo < last || member.waiting.length >= WAITING_MAX) {
      contradict(member);
      return;
    }
    member.waiting.push(report);
    this.#judge(member);
    this.#advance();
  }

  /** Handles the sender's next report, which contains the changes themselves. */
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
    // Normally, this report begins where the sender's last report ended. Then the sender's digest covers exactly these changes, and this
    // module need not compute the digest again.
    if (after === this.#sent) this.#keepDigest(nameOf(after, upTo), digest);
    this.#sent = Math.max(this.#sent, upTo);
    this.report(position, supply);
    for (const member of this.#members) this.#judge(member);
    this.#advance();
  }

  /**
   * Returns true if these changes can be added: they are in order, none of them is after `upTo`, and they are newer than all changes that
   * were already sent or proven.
   */
  #continues({ upTo, changes }: Supply): boolean {
    let last = Math.max(this.#sent, this.#proven) + 1;
    for (const { revision } of changes) {
      if (revision < last || revision > upTo) return false;
      last = revision;
    }
    return true;
  }

  #add(changes: readonly WireChange[], from: number): void {
    for (const change of changes) {
      this.#changes.push(change);
      this.#bytes += bytesOf(change);
    }
    this.#digests.clear();
    // Example: a member has confirmed that nothing changed at the revisions 5 to 9, but the sender now sends a change with revision 7. So
    // the member contradicts the sender, and the member's confirmation counts only up to revision 6.
    for (const member of this.#members) {
      if (member.confirmed < from) continue;
      contradict(member);
      member.confirmed = from - 1;
    }
  }

  /** Compares the member's reports that are not checked yet with the changes that the sender has sent. */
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
    const digest = this.#crypto.sha256(encodeResults([encodeStoreResult({ type: "changes", after, upTo, changes })]));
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

  /** Returns the proven changes that were not returned yet, or null if nothing new is proven. */
  take(): Proven | null {
    const upTo = this.#proven;
    if (upTo === this.#taken) return null;
    const changes = this.#changes.slice(this.#indexAfter(this.#taken), this.#indexAfter(upTo));
    this.#taken = upTo;
    this.#forget();
    return { upTo, changes };
  }

  /**
   * Returns the revision up to which a correct member knows changes that the sender has not sent. W members have reported this revision or
   * a higher one, so at least one of them is correct. Returns 0 if nothing is missing, and Infinity if the sender sent wrong changes.
   */
  get missing(): number {
    const claims = this.#members.map(({ state, waiting }) =>
      state === "contradicts" ? Number.POSITIVE_INFINITY : (waiting[0]?.upTo ?? 0),
    );
    return credibleMaximum(this.#view, claims);
  }

  /**
   * Frees memory if too many bytes of changes are kept. Changes are kept for members that have not confirmed them yet. This method stops
   * waiting for these members, and returns their positions in `behind`: the caller must ask them again. `room` is false if there are still
   * too many bytes, because the sender is too far ahead of the other members.
   */
  makeRoom(): { readonly room: boolean; readonly behind: readonly number[] } {
    const behind: number[] = [];
    if (this.#bytes <= HELD_BYTES_MAX) return { room: true, behind };
    for (const [position, { state, confirmed }] of this.#members.entries()) {
      if (state !== "asked" || confirmed >= this.#taken) continue;
      this.lost(position);
      behind.push(position);
    }
    return { room: this.#bytes <= HELD_BYTES_MAX, behind };
  }

  /** Deletes changes that are not needed any more: they were returned, and all members that were asked have confirmed them. */
  #forget(): void {
    let needed = this.#taken;
    for (const { state, confirmed } of this.#members) if (state === "asked") needed = Math.min(needed, confirmed);
    for (const change of this.#changes.splice(0, this.#indexAfter(needed))) this.#bytes -= bytesOf(change);
  }

  /** Returns the index of the first change after this revision. */
  #indexAfter(revision: number): number {
    let low = 0;
    let high = this.#changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#changes[middle] as WireChange).revision <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function nameOf(after: number, upTo: number): string {
  return `${after}-${upTo}`;
}

function contradict(member: Member): void {
  member.state = "contradicts";
  member.waiting.length = 0;
}

/** Returns the approximate memory that a change needs. */
export function bytesOf({ key, value }: WireChange): number {
  return CHANGE_BYTES + key.length + (value?.length ?? 0);
}
