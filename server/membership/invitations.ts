/**
 * The replicas that administrators have invited, which may fetch the state before they join (protocol section 7). Kept
 * in memory only: the administrators repeat an invitation while they wait for the new member.
 *
 * Invariants:
 * 1. An invitation needs valid signatures of enough administrators of the newest view. It expires at its stated time,
 *    when too few of its signers are still administrators, or when a view has used its id. One that names a view ends
 *    with that view, like the proposal that it belongs to.
 * 2. At most `INVITED_MAX` replicas are invited at a time, none with the id of an earlier member.
 */

import { type Digest, sameBytes } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decodeInvitation, type Invitation } from "../../protocol/membership/reconfiguration.ts";
import { administratorsOf, decodeSignedStatement, statementChecks } from "../../protocol/ordering/administration.ts";
import { isVerified } from "../../protocol/ordering/certificate.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";

const INVITED_MAX = 16;

interface Invited extends Invitation {
  /** The signed statement's number, so that a replayed older invitation cannot replace a newer one. */
  readonly number: number;
  readonly notAfterMs: number;
  /** The keys of the administrators whose signatures were verified. */
  readonly signers: readonly Uint8Array[];
}

export class Invitations {
  readonly #crypto: Crypto;
  readonly #cluster: Digest;
  readonly #invited = new Map<ReplicaId, Invited>();

  constructor(crypto: Crypto, cluster: Digest) {
    this.#crypto = crypto;
    this.#cluster = cluster;
  }

  /** The replicas invited at `nowMs`. The view must be the newest (invariant 1). */
  at(nowMs: number, { administrators, administratorThreshold, idsBelow, digest }: View): readonly Member[] {
    for (const [id, { notAfterMs, signers, view }] of [...this.#invited]) {
      const left = signers.filter((signer) => administrators.some((key) => sameBytes(key, signer))).length;
      if (notAfterMs < nowMs || id < idsBelow || left < administratorThreshold) this.#invited.delete(id);
      if ((view ?? digest) !== digest) this.#invited.delete(id);
    }
    return [...this.#invited.values()].map(({ member }) => member);
  }

  /** Stores the invitation and returns its member; null if it is not valid. */
  take(bytes: Uint8Array, view: View, nowMs: number): Member | null {
    const signed = decoded(() => decodeSignedStatement(bytes));
    if (isRejection(signed) || signed.type !== "invite" || signed.notAfterMs < nowMs) return null;
    const invitation = decoded(() => decodeInvitation(Uint8Array.from(signed.body)));
    if (isRejection(invitation) || (invitation.view ?? view.digest) !== view.digest) return null;
    const { member } = invitation;
    if (member.id < view.idsBelow) return null;
    if (this.at(nowMs, view).length >= INVITED_MAX && !this.#invited.has(member.id)) return null;
    if (signed.number < (this.#invited.get(member.id)?.number ?? 0)) return null;
    const checks = statementChecks(this.#cluster, signed, administratorsOf(view));
    if (isRejection(checks)) return null;
    const valid = checks.every((check) => isVerified(this.#crypto, check));
    if (!valid) return null;
    const { number, notAfterMs } = signed;
    const signers = checks.map(({ publicKey }) => Uint8Array.from(publicKey));
    this.#invited.set(member.id, { ...invitation, number, notAfterMs, signers });
    return member;
  }
}
