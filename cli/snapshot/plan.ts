/**
 * Chooses the checkpoint to save and the roots that prove it (protocol section 6). All functions are pure. Their input is the
 * offers of the replicas: each replica lists the checkpoints, the log and the roots that it can send. A plan may fail because a replica
 * lied. Then `kv` tries the next plan, until one plan has enough roots from honest replicas.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { certificateChecksAt, isVerified } from "../../protocol/ordering/certificate.ts";
import { type ImageHeader, rootOf, rootStatement } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import type { RootOfMember } from "../../server/snapshot/file.ts";

/**
 * A lying replica could offer a checkpoint that never ends. So a checkpoint may be at most this many times as large as the W-th largest
 * size that replicas report: at least one correct replica has reported this size or a larger one.
 */
const SIZE_FACTOR = 1.25;

/** A replica's offer, with the parts of it that are proven. */
export interface CheckedOffer {
  readonly replica: number;
  readonly decided: number;
  readonly logFirst: number;
  readonly checkpoints: readonly ImageHeader[];
  /** The roots with valid signatures. */
  readonly roots: readonly RootOfMember[];
  /** The certificates in the offer prove which batches were decided up to this instance. */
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

/** Checks an offer. A root counts only if a member of the newest view signed it. */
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

/** Returns the highest instance that W replicas claim to have decided. At least one of these replicas is correct. */
export function credibleDecided(view: View, offers: readonly CheckedOffer[]): number {
  const claims = offers.map(({ decided }) => decided).sort((a, b) => b - a);
  return claims[view.weakQuorum - 1] ?? 0;
}

/**
 * Returns all possible plans for a snapshot, the best one first. Any root may come from a lying member, so the best plans need the roots of
 * the fewest members. Among them, a plan whose log ends at a later instance is better, and then a plan with a shorter log.
 */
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
      // In crash mode, the donor's own root is enough (W = 1). The snapshot then has no log, because votes have no signatures in this mode,
      // so the file could not prove the log.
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

/**
 * Returns the first root of each member except the donor, from the checkpoint on, ordered by instance. To verify a snapshot, `kv` executes
 * the log after the checkpoint and compares the state with these roots. A later root of the same member would only need a longer log.
 */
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
