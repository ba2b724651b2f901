/**
 * Checks certificates: the signatures of Q different members on the same WRITE (protocol sections 4.3 and 5). In cft
 * mode a certificate has no votes, and one member's claim is enough.
 */
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { type Certificate, writeStatement } from "./messages.ts";
import { memberOf, type View } from "./view.ts";

export interface SignatureCheck {
  readonly publicKey: Uint8Array;
  readonly statement: Uint8Array;
  readonly signature: Uint8Array;
  /** Another replica accepted the signature and passed it on (`VerifyingCrypto.verifyRelayed`). */
  readonly relayed?: true;
}

export function isVerified(
  crypto: VerifyingCrypto,
  { publicKey, statement, signature, relayed }: SignatureCheck,
): boolean {
  return relayed
    ? crypto.verifyRelayed(publicKey, statement, signature)
    : crypto.verify(publicKey, statement, signature);
}

/** Returns the view that decides an instance, or the newest known view for a future instance. */
export type ViewAt = (instance: number) => View;

/**
 * Checks against the view of the certificate's instance, so votes of former members never count. "unknown" if that view
 * is not known yet.
 */
export function certificateChecksAt(viewAt: ViewAt, certificate: Certificate): SignatureCheck[] | "unknown" | null {
  const view = viewAt(certificate.instance);
  return certificate.view > view.id ? "unknown" : certificateChecks(view, certificate);
}

/**
 * The signatures that the caller must verify, even for a certificate from its own disk. Null if there are too few
 * votes, two by one member, or one by a non-member.
 */
export function certificateChecks(view: View, certificate: Certificate): SignatureCheck[] | null {
  const { votes } = certificate;
  if (view.mode === "cft") return certificate.view === view.id && votes.length === 0 ? [] : null;
  if (certificate.view !== view.id || votes.length < view.quorum) return null;
  if (new Set(votes.map((vote) => vote.replica)).size !== votes.length) return null;
  return voteChecks(view, votes, writeStatement(view.cluster, certificate));
}

/** The signature of each vote on the statement. Null if one is by a non-member. */
export function voteChecks(
  view: View,
  votes: Readonly<Certificate["votes"]>,
  statement: Uint8Array,
): SignatureCheck[] | null {
  const checks: SignatureCheck[] = [];
  for (const { replica, signature } of votes) {
    const member = memberOf(view, replica);
    if (!member) return null;
    checks.push({ publicKey: member.signKey, statement, signature, relayed: true });
  }
  return checks;
}
