/**
 * Chooses the checkpoint to save and the roots that prove it (protocol section 6), from the replicas' offers: the
 * checkpoints, log and roots that each can send. A false offer may spoil a plan (failures.ts). All functions are pure.
 */

import { isSplit, largestGroup } from "../../admin/members/split.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { certificateChecksAt, isVerified } from "../../protocol/ordering/certificate.ts";
import { type ImageHeader, rootOf, rootStatement } from "../../protocol/ordering/image.ts";
import { type MessageOf, WANTED_FORGOTTEN } from "../../protocol/ordering/messages.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import { higher, SIZE_BYTES_ALWAYS, sizeBound } from "../../server/recovery/donor-choice.ts";
import type { RootOfMember } from "../../server/snapshot/file.ts";
import type { Failures } from "./failures.ts";

export interface CheckedOffer {
  readonly replica: number;
  /** The member claims to be in a view that is not known here, so its certificate cannot be checked. */
  readonly isAhead: boolean;
  readonly decided: number;
  /**
   * The last instance that the member claims to have accepted or decided. Null if that shows nothing about freshness,
   * because the member is ahead or has lost its journal.
   */
  readonly accepted: number | null;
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
  /** At most one root of each member, because each further instance costs a load and a scan of the state. */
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
      return member !== undefined && crypto.verifyRelayed(member.signKey, statement, signature);
    });
  const checks = newest && certificateChecksAt((instance) => chain.at(instance), newest);
  const known = checks !== null && checks !== "unknown";
  const valid = known && checks.every((check) => isVerified(crypto, check));
  const isAhead = offer.view > view.id || checks === "unknown";
  const accepted = isAhead || offer.wanted === WANTED_FORGOTTEN ? null : Math.max(decided, newest?.instance ?? 0);
  return {
    replica,
    isAhead,
    decided,
    accepted,
    logFirst,
    checkpoints,
    roots,
    proven: newest && valid ? newest.instance - 1 : 0,
  };
}

/** The highest instance that a weak quorum reports as decided. */
export function credibleDecided(view: View, offers: readonly CheckedOffer[]): number {
  const claims = offers.map(({ decided }) => decided).sort((a, b) => b - a);
  return claims[view.weakQuorum - 1] ?? 0;
}

/** The highest instance that is decided whatever f members claim. */
export function knownDecided(chain: ViewChain, offers: readonly CheckedOffer[]): number {
  const view = chain.newest;
  return Math.max(
    credibleDecided(view, offers),
    chain.firstInstanceOf(view.id) - 1,
    ...offers.map(({ proven }) => proven),
  );
}

/**
 * An instance above which no write was acknowledged before these offers, unless the newest known view has ended at or
 * below it. Infinite with fewer than Q offers that show what their member has accepted. The argument is in
 * docs/internals/protocol/safety.md, "Fresh backups".
 */
export function acknowledgedBound(chain: ViewChain, offers: readonly CheckedOffer[]): number {
  const { id, quorum } = chain.newest;
  const claims = offers.flatMap(({ accepted }) => accepted ?? []);
  const claim = claims.sort((a, b) => a - b)[quorum - 1];
  if (claim === undefined) return Number.POSITIVE_INFINITY;
  // The quorum that accepted a write in an earlier view may have no correct member in common with this one.
  return Math.max(chain.firstInstanceOf(id) - 1, Math.min(claim, knownDecided(chain, offers) + 1));
}

/** At most one of each member. */
export function rootsAt(offers: readonly CheckedOffer[], at: number): Digest[] {
  return offers.flatMap(({ roots }) => roots.find(({ instance }) => instance === at)?.root ?? []);
}

/** Whether the members' roots show a split that no quorum has overcome at a later instance. */
export function offersSplit(view: View, offers: readonly CheckedOffer[]): boolean {
  const instances = new Set(offers.flatMap(({ roots }) => roots.map(({ instance }) => instance)));
  for (const at of [...instances].sort((a, b) => b - a)) {
    const values = rootsAt(offers, at);
    if (isSplit(values, view)) return true;
    if (largestGroup(values) >= view.quorum) return false;
  }
  return false;
}

/** The size of each member's largest checkpoint, in descending order. */
export function sizesOffered(offers: readonly CheckedOffer[]): number[] {
  const offering = offers.filter(({ checkpoints }) => checkpoints.length > 0);
  return offering.map(({ checkpoints }) => Math.max(...checkpoints.map(({ bytes }) => bytes))).sort((a, b) => b - a);
}

export interface PlanQuestion {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  readonly offers: readonly CheckedOffer[];
  readonly failures: Failures;
  /** The snapshot must end at this instance or later. */
  readonly least: number;
  /** The log can be proven up to this instance. */
  readonly proven: number;
  /** Allows a large checkpoint although fewer than W members offer any. */
  readonly allowsUnconfirmedSize?: boolean;
  /** The checkpoint of which an earlier plan has fetched chunks. */
  readonly heldRoot?: Digest | null;
}

/**
 * Prefers members that have not failed, then a checkpoint that is partly fetched, then a log that a correct member has,
 * then a short one.
 */
export function choosePlan(question: PlanQuestion): Plan | null {
  const { chain, offers, failures, allowsUnconfirmedSize } = question;
  const bytesMax =
    sizeBound(chain.newest, sizesOffered(offers)) ??
    (allowsUnconfirmedSize ? Number.POSITIVE_INFINITY : SIZE_BYTES_ALWAYS);
  const senders = offers.filter(({ replica }) => failures.maySend(replica));
  let best: { plan: Plan; rank: number[] } | null = null;
  for (const donor of senders) {
    for (const header of donor.checkpoints.filter(({ bytes }) => bytes <= bytesMax)) {
      const plan = makePlan(question, donor, header);
      const holders = plan ? countHolders(senders, plan) : 0;
      if (!plan || holders === 0) continue;
      // Once a plan is new enough, a later end gains nothing.
      const newness = question.least > 0 ? 0 : plan.end;
      const isPlentiful = holders >= chain.newest.weakQuorum;
      const isHeld = plan.root === question.heldRoot;
      const preferred = [-failures.countOf(plan.donor), Number(isHeld), Number(isPlentiful)];
      const rank = [...preferred, newness, header.instance - plan.end, plan.end];
      if (!best || higher(rank, best.rank)) best = { plan, rank };
    }
  }
  return best?.plan ?? null;
}

/** Null if too few members have a root that could confirm this checkpoint. */
function makePlan(question: PlanQuestion, { replica: donor, roots }: CheckedOffer, header: ImageHeader): Plan | null {
  const { crypto, chain, offers, failures, least, proven } = question;
  const root = rootOf(crypto, chain.genesis, header);
  const own = roots.find((signed) => signed.instance === header.instance && signed.root === root);
  if (!own) return null;
  const from = Math.max(header.instance, least);
  const others = offers
    .filter(({ replica }) => replica !== donor)
    .flatMap((offer) =>
      offer.roots
        .filter(({ instance }) => instance >= from)
        .sort(byInstance)
        .slice(0, 1),
    )
    .sort(byInstance);
  const confirmers = others.filter((signed) =>
    signed.instance === header.instance
      ? signed.root === root
      : signed.instance <= proven && failures.mayConfirm({ donor, confirmer: signed.replica }),
  );
  // In crash mode the donor's own root is enough (W = 1). Its unsigned votes could not prove a log.
  const end = [own, ...confirmers][chain.newest.weakQuorum - 1]?.instance;
  if (end === undefined || end < least) return null;
  return { donor, header, root, end, roots: [own, ...others.filter(({ instance }) => instance <= end)] };
}

function byInstance(a: RootOfMember, b: RootOfMember): number {
  return a.instance - b.instance;
}

/** How many members have the plan's log; infinite if it needs none. */
function countHolders(offers: readonly CheckedOffer[], { header, end }: Plan): number {
  if (end === header.instance) return Number.POSITIVE_INFINITY;
  return offers.filter((offer) => holdsLog(offer, header.instance + 1) && offer.decided >= end).length;
}

export function holdsLog({ logFirst, decided }: CheckedOffer, instance: number): boolean {
  return logFirst > 0 && logFirst <= instance && decided >= instance;
}
