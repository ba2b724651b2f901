/**
 * Chooses the checkpoint to save and the roots that prove it (protocol section 6), from the replicas' offers: the
 * checkpoints, log and roots that each can send. A false offer may spoil a plan, so there are several. All functions are pure.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { certificateChecksAt, isVerified } from "../../protocol/ordering/certificate.ts";
import { type ImageHeader, rootOf, rootStatement } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import type { RootOfMember } from "../../server/snapshot/file.ts";

/** Limits a checkpoint's size to this multiple of the size that a weak quorum reports, so that a faulty replica cannot offer a huge one. */
const SIZE_FACTOR = 1.25;

export interface CheckedOffer {
  readonly replica: number;
  readonly decided: number;
  readonly logFirst: number;
  readonly checkpoints: readonly ImageHeader[];
  /** The roots with valid signatures. */
  readonly roots: readonly RootOfMember[];
  /** The offer's certificates prove the decided batches up to this instance. */
  readonly proven: number;
}

export interface Plan {
  readonly donor: number;
  readonly header: ImageHeader;
  readonly root: Digest;
  /** The last instance of the log in the snapshot. */
  readonly end: number;
  /** All known roots for the instances from the checkpoint to `end`. */
  readonly roots: readonly RootOfMember[];
}

/** A root counts only if the member signed it in the newest view. */
export function checkedOffer(
  crypto: Crypto,
  chain: ViewChain,
  replica: number,
  offer: MessageOf<"OFFER">,
): CheckedOffer {
  const view = chain.newest;
  const { decided, logFirst, checkpoints, newest } = offer;
  const member = memberOf(view, replica);
  const roots = offer.roots
    .map((root) => ({ replica, ...root }))
    .filter(({ instance, root, signature }) => {
      const statement = rootStatement(view.cluster, { view: view.id, instance, root });
      return member !== undefined && crypto.verify(member.signKey, statement, signature);
    });
  const checks = newest && certificateChecksAt((instance) => chain.at(instance), newest);
  const known = checks !== null && checks !== "unknown";
  const valid = known && checks.every((check) => isVerified(crypto, check));
  return { replica, decided, logFirst, checkpoints, roots, proven: newest && valid ? newest.instance - 1 : 0 };
}

/** The highest instance that a weak quorum reports as decided. */
export function credibleDecided(view: View, offers: readonly CheckedOffer[]): number {
  const claims = offers.map(({ decided }) => decided).sort((a, b) => b - a);
  return claims[view.weakQuorum - 1] ?? 0;
}

/** All plans, best first: fewest roots needed from other members (any may be false), then latest end, then shortest log. */
export function plansOf(crypto: Crypto, chain: ViewChain, offers: readonly CheckedOffer[]): Plan[] {
  const view = chain.newest;
  const proven = Math.max(0, ...offers.map((offer) => offer.proven));
  const sizes = offers.map(({ checkpoints }) => Math.max(0, ...checkpoints.map(({ bytes }) => bytes)));
  const claimed = sizes.sort((a, b) => b - a)[view.weakQuorum - 1] || Number.POSITIVE_INFINITY;
  const ranked: { plan: Plan; extra: number }[] = [];
  for (const donor of offers) {
    for (const header of donor.checkpoints) {
      if (header.bytes > SIZE_FACTOR * claimed) continue;
      const root = rootOf(crypto, chain.genesis, header);
      const own = donor.roots.some((signed) => signed.instance === header.instance && signed.root === root);
      if (!own) continue;
      // In crash mode the donor's own root is enough (W = 1), and unsigned votes could not prove a log.
      const from = { donor: donor.replica, header, root, proven };
      const others = view.mode === "cft" ? [] : firstRoots(offers, from);
      const needed = view.weakQuorum - 1;
      for (let count = needed; count <= others.length; count++) {
        const end = others[count - 1]?.instance ?? header.instance;
        if (!logReaches(offers, header.instance, end)) break;
        const roots = offers.flatMap((offer) =>
          offer.roots.filter(({ instance }) => instance >= header.instance && instance <= end),
        );
        ranked.push({ plan: { donor: donor.replica, header, root, end, roots }, extra: count - needed });
      }
    }
  }
  const logOf = ({ plan }: { plan: Plan }): number => plan.end - plan.header.instance;
  ranked.sort((a, b) => a.extra - b.extra || b.plan.end - a.plan.end || logOf(a) - logOf(b));
  return ranked.map(({ plan }) => plan);
}

/** Each other member's first root at or after the checkpoint, sorted by instance. Later roots would only need a longer log. */
function firstRoots(
  offers: readonly CheckedOffer[],
  from: { donor: number; header: ImageHeader; root: Digest; proven: number },
): RootOfMember[] {
  const { donor, header, root, proven } = from;
  const passes = (signed: RootOfMember): boolean =>
    signed.instance === header.instance
      ? signed.root === root
      : signed.instance > header.instance && signed.instance <= proven;
  const first: RootOfMember[] = [];
  for (const offer of offers) {
    if (offer.replica === donor) continue;
    const [earliest] = offer.roots.filter(passes).sort((a, b) => a.instance - b.instance);
    if (earliest) first.push(earliest);
  }
  return first.sort((a, b) => a.instance - b.instance);
}

function logReaches(offers: readonly CheckedOffer[], from: number, to: number): boolean {
  return to === from || offers.some((offer) => holdsLog(offer, from + 1) && offer.decided >= to);
}

export function holdsLog({ logFirst, decided }: CheckedOffer, instance: number): boolean {
  return logFirst > 0 && logFirst <= instance && decided >= instance;
}
