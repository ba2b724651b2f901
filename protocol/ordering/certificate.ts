/**
 * Checks certificates: the signatures of Q different members on the same WRITE (protocol sections 4.3 and 5). In cft mode there are
 * no WRITEs, and a certificate has no votes. A certificate from one member is then enough, because members do not lie in that mode.
 */
import type { Crypto } from "../crypto/contract.ts";
import { type Certificate, writeStatement } from "./messages.ts";
import { memberOf, type View } from "./view.ts";

/** One Ed25519 signature to check. `publicKey` belongs to the member or client that must have signed the bytes in `statement`. */
export interface SignatureCheck {
  readonly publicKey: Uint8Array;
  readonly statement: Uint8Array;
  readonly signature: Uint8Array;
  /**
   * True if another replica got this signature from the signer, accepted the signature and passed it on to this replica
   * (`Crypto.verifyRelayed`).
   */
  readonly relayed?: true;
}

export function isVerified(crypto: Crypto, { publicKey, statement, signature, relayed }: SignatureCheck): boolean {
  return relayed
    ? crypto.verifyRelayed(publicKey, statement, signature)
    : crypto.verify(publicKey, statement, signature);
}

/** Returns the view of an instance. If this program does not know the view of that instance yet, returns the newest view that it knows. */
export type ViewAt = (instance: number) => View;

/**
 * Calls `certificateChecks` with the view of the certificate's instance, so votes of former members never count. Returns "unknown" if this
 * replica does not know the view of the certificate yet. In this case, this replica cannot check the certificate yet.
 */
export function certificateChecksAt(viewAt: ViewAt, certificate: Certificate): SignatureCheck[] | "unknown" | null {
  const view = viewAt(certificate.instance);
  return certificate.view > view.id ? "unknown" : certificateChecks(view, certificate);
}

/**
 * Returns the signatures that the caller must verify before it trusts this certificate, even if the certificate comes from the replica's
 * own disk. Returns null if this is no certificate of this view: it has too few votes, two votes by one member, or a vote by a replica that
 * is not a member. In cft mode there are no signatures to verify.
 */
export function certificateChecks(view: View, certificate: Certificate): SignatureCheck[] | null {
  const { votes } = certificate;
  if (view.mode === "cft") return certificate.view === view.id && votes.length === 0 ? [] : null;
  if (certificate.view !== view.id || votes.length < view.quorum) return null;
  if (new Set(votes.map((vote) => vote.replica)).size !== votes.length) return null;
  const statement = writeStatement(view.cluster, certificate);
  const checks: SignatureCheck[] = [];
  for (const { replica, signature } of votes) {
    const member = memberOf(view, replica);
    if (!member) return null;
    checks.push({ publicKey: member.signKey, statement, signature, relayed: true });
  }
  return checks;
}
