/**
 * Rates a snapshot against the views that the verifier knows (docs/internals/snapshot-format.md, "Standing"). Retired
 * keys may have leaked, so they prove nothing after their view, and never make a snapshot current.
 */
import { sameBytes } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decidedBy, type Link, timeOfLink, type ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { snapshotInvalid } from "./file.ts";

/**
 * - "current": keys of the newest known view prove the state. It may still be old.
 * - "former": the proof needs keys that a later view has replaced.
 * - "unproven": only one replica vouches for it, and may have forged everything.
 * - "unconfirmed": only from a save, if no quorum has confirmed the state. The file itself does not show that.
 */
export type Standing = "current" | "former" | "unproven" | "unconfirmed";

export interface RootHolder {
  readonly replica: ReplicaId;
  readonly instance: number;
}

/** The longer chain. @throws QuorateError SNAPSHOT_INVALID if the two disagree on how a view ended */
export function unitedChain(crypto: Crypto, chains: { inFile: ViewChain; known: ViewChain }): ViewChain {
  const { inFile, known } = chains;
  const rival = rivalLink(crypto, known, inFile);
  if (!rival) return known.newest.id >= inFile.newest.id ? known : inFile;
  const viewId = inFile.linksFrom(0).indexOf(rival);
  throw snapshotInvalid(
    `its change to view ${viewId + 1} differs from the known one: keys of view ${viewId} have signed two histories; use another snapshot`,
  );
}

/** The first view link of `other` that conflicts with `chain`. */
export function rivalLink(crypto: Crypto, chain: ViewChain, other: ViewChain): Link | null {
  const { cluster } = chain.genesis;
  const rival = other.linksFrom(0).find((link, view) => {
    const own = chain.linkFrom(view);
    // Compare the links by digest, which covers the next view and the last instance that the old keys may certify.
    return own !== undefined && decidedBy(crypto, cluster, own) !== decidedBy(crypto, cluster, link);
  });
  return rival ?? null;
}

/** @throws QuorateError SNAPSHOT_INVALID if `view` had ended before this position */
export function requireWithinView(crypto: Crypto, chain: ViewChain, view: View, position: Position): void {
  const end = chain.linkFrom(view.id);
  if (!end) return;
  const endMs = timeOfLink(crypto, end);
  if (position.instance <= end.instance && position.timestampMs <= endMs) return;
  const ended = `view ${view.id}, which ended at instance ${end.instance}, ${timeText(endMs)}`;
  const claim = `instance ${position.instance}, ${timeText(position.timestampMs)}`;
  throw snapshotInvalid(
    `it was signed in ${ended}, but it claims ${claim}: it is not from this cluster's history; use another snapshot`,
  );
}

/** Whether the key that this member had in `view` is its key in `newest`. */
export function hasPresentKey(replica: ReplicaId, { view, newest }: { view: View; newest: View }): boolean {
  const then = memberOf(view, replica);
  const now = memberOf(newest, replica);
  return then !== undefined && now !== undefined && sameBytes(then.signKey, now.signKey);
}

export interface Proof {
  readonly view: View;
  /** Each member with its last root that equals the computed one. */
  readonly signedBy: readonly RootHolder[];
  readonly instance: number;
  /** The certificate at the end of the log; null without a log. */
  readonly certificate: Certificate | null;
}

/**
 * Whether current keys prove the snapshot. A weak quorum of them must have signed a root and, unless that is the root
 * of the last state, also certified the log. Otherwise retired keys could append a false log to a true root.
 */
export function isCurrent(chain: ViewChain, { view, signedBy, instance, certificate }: Proof): boolean {
  const { newest } = chain;
  const present = signedBy.filter(({ replica }) => hasPresentKey(replica, { view, newest }));
  if (present.length < newest.weakQuorum) return false;
  if (certificate === null) return true;
  if (present.filter((holder) => holder.instance === instance).length >= newest.weakQuorum) return true;
  return hasPresentVoters(chain, certificate);
}

/** Whether current keys vouch for the certificate. One correct replica's vote proves the whole log up to there. */
export function hasPresentVoters(chain: ViewChain, certificate: Certificate): boolean {
  // Use the certificate's own view: a forged certificate may claim an instance after the end of its own view.
  const voters = { view: chain.of(certificate.view) as View, newest: chain.newest };
  return certificate.votes.filter(({ replica }) => hasPresentKey(replica, voters)).length >= chain.newest.weakQuorum;
}

/** A forged time may be too large for a `Date`. */
function timeText(ms: number): string {
  return new Date(ms).toJSON() ?? String(ms);
}
