/**
 * Chooses the member whose checkpoint is fetched (protocol section 6). The choice depends only on what the members offer. It
 * protects this replica from f lying members: they cannot make this replica fetch unlimited data, and they cannot prevent it from finding a
 * donor that works.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { CHUNKS_MAX } from "../../protocol/base/limits.ts";
import type { ImageHeader } from "../../protocol/ordering/image.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

/** If the log above a checkpoint has fewer bytes than this, executing it is faster than waiting for a newer checkpoint. */
const STALE_BYTES = 32 * 1024 * 1024;
/**
 * Members claim how large their checkpoints are. A checkpoint is refused if it is more than this many times as large as the W-th largest
 * claim. So f lying members alone cannot raise this limit.
 */
const SIZE_TOLERANCE = 1.25;
/** A claimed size up to this is always allowed, because a small state can become several times as large within one instance. */
const SIZE_BYTES_ALWAYS = 8 * 1024 * 1024;

/** The part of a member's OFFER that is needed to choose a donor. */
export interface DonorOffer {
  readonly logFirst: number;
  readonly checkpoints: readonly ImageHeader[];
}

export interface DonorQuestion {
  readonly view: View;
  readonly self: ReplicaId;
  readonly offers: ReadonlyMap<ReplicaId, DonorOffer>;
  /** Returns the verified roots of a member. */
  rootsOf(member: ReplicaId): ReadonlyMap<number, Digest>;
  /** The last instance of this replica's current state. Only a checkpoint above this instance helps. */
  readonly position: number;
  /** The highest instance that this replica knows to be decided. */
  readonly target: number;
  /** Returns whether this member still serves the log from `from` on, as far as is known. */
  servesLog(member: ReplicaId, from: number): boolean;
  /** Returns true if this checkpoint must not be used, because its sender lied or does not offer it any more. */
  excluded(member: ReplicaId, header: ImageHeader): boolean;
  /** Members from which this replica has already tried to fetch a checkpoint. They are chosen again only after all other members. */
  readonly tried: ReadonlySet<ReplicaId>;
}

export interface DonorChoice {
  readonly donor: ReplicaId;
  readonly header: ImageHeader;
  /**
   * True if enough other members have roots to compare the state with. These roots must belong to instances up to which the log can be
   * executed, or to the first instance after them.
   */
  readonly witnessed: boolean;
}

/**
 * Returns true if there is so much log above this checkpoint that waiting for a newer checkpoint is faster than executing this log. The
 * size of the log is estimated from the donor's claims.
 */
export function isStale(
  header: ImageHeader,
  offer: { readonly logFirst: number; readonly logBytes: number; readonly decided: number },
  target: number,
): boolean {
  const { logFirst, logBytes, decided } = offer;
  if (logFirst === 0 || header.instance >= target) return false;
  const above = (logBytes / Math.max(1, decided - logFirst + 1)) * (target - header.instance);
  return above > STALE_BYTES && above > header.bytes / 2;
}

/** Returns the greatest size that a checkpoint may claim, or null while fewer than W members offer a checkpoint. */
export function sizeBound(view: View, claims: readonly number[]): number | null {
  const largest = [...claims].sort((a, b) => b - a)[view.weakQuorum - 1];
  return largest === undefined ? null : Math.max(largest * SIZE_TOLERANCE, SIZE_BYTES_ALWAYS);
}

export function chooseDonor(question: DonorQuestion): DonorChoice | null {
  const { view, self, offers, position } = question;
  const others = view.members.map((member) => member.id).filter((id) => id !== self && offers.has(id));
  const claims = others.flatMap((id) => {
    const bytes = (offers.get(id)?.checkpoints ?? []).map((header) => header.bytes);
    return bytes.length > 0 ? [Math.max(...bytes)] : [];
  });
  const bound = sizeBound(view, claims);
  if (bound === null) return null;
  let best: (DonorChoice & { readonly rank: readonly number[] }) | null = null;
  for (const donor of others) {
    for (const header of offers.get(donor)?.checkpoints ?? []) {
      if (header.instance <= position || header.bytes > bound || header.chunks > CHUNKS_MAX) continue;
      if (question.excluded(donor, header) || !logReachable(question, header.instance)) continue;
      const fresh = question.tried.has(donor) ? 0 : 1;
      const reachable = Math.max(question.target, header.instance);
      const witnessed = [reachable, reachable + 1].filter(
        (upTo) => witnesses(question, donor, header.instance, upTo) >= view.rootWitnesses,
      ).length;
      const rank = [fresh, witnessed, header.instance, -donor];
      if (best === null || higher(rank, best.rank)) best = { donor, header, witnessed: witnessed > 0, rank };
    }
  }
  return best && { donor: best.donor, header: best.header, witnessed: best.witnessed };
}

/** Returns how many members other than the donor have a root for at least one instance from `instance` up to `reachable`. */
function witnesses(question: DonorQuestion, donor: ReplicaId, instance: number, reachable: number): number {
  const { view, self } = question;
  return view.members.filter(({ id }) => {
    if (id === donor || id === self) return false;
    return [...question.rootsOf(id).keys()].some((at) => at >= instance && at <= reachable);
  }).length;
}

/** Returns true if a member serves the log above `instance`, or if there is no log above it yet. */
function logReachable({ view, self, offers, target, servesLog }: DonorQuestion, instance: number): boolean {
  if (instance >= target) return true;
  return view.members.some(({ id }) => {
    const first = offers.get(id)?.logFirst ?? 0;
    return id !== self && first > 0 && first <= instance + 1 && servesLog(id, instance + 1);
  });
}

function higher(a: readonly number[], b: readonly number[]): boolean {
  const index = a.findIndex((value, at) => value !== b[at]);
  return index >= 0 && (a[index] as number) > (b[index] as number);
}
