/** Invitations, which let a replica fetch the state before it is a member (protocol section 7). */
import { expect, test } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { PROPOSAL_VALID_MS_MAX } from "../../../protocol/governance/proposal.ts";
import { encodeInvitation } from "../../../protocol/membership/reconfiguration.ts";
import { encodeSignedStatement, signStatement } from "../../../protocol/ordering/administration.ts";
import type { Member } from "../../../protocol/ordering/view.ts";
import { Invitations } from "../../../server/membership/invitations.ts";
import { crypto, Reconfigured } from "../protocol/view-fixture.ts";

const NOW_MS = 1_000_000;

function worldOfInvitations() {
  const world = new Reconfigured();
  const { genesis: view } = world;
  const member = (id: number): Member => {
    const { signKey, boxKey } = newIdentity(crypto);
    const keys = { signKey: Buffer.from(signKey), boxKey: Buffer.from(boxKey) };
    return { id, ...keys, host: "127.0.0.1", clientPort: 1, peerPort: 2, adminPort: 3 };
  };
  const invitation = (
    invited: Member,
    { number = 1, notAfterMs = NOW_MS + 1, signers = world.administrators, only = null as Digest | null } = {},
  ) => {
    const statement = { type: "invite", number, notAfterMs, body: encodeInvitation(invited, only) } as const;
    const signing = signers.map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
    return encodeSignedStatement(signStatement(view.cluster, statement, signing));
  };
  const invitations = new Invitations(crypto, view.cluster);
  const take = (bytes: Uint8Array): Member | null => invitations.take(bytes, view, NOW_MS);
  return { world, view, invitations, member, invitation, take };
}

test("a replica honours an invitation for a new member that the administrators signed, until it expires", () => {
  const { view, invitations, member, invitation, take } = worldOfInvitations();
  const guest = member(4);
  expect(take(invitation(guest))).toEqual(guest);
  expect(invitations.at(NOW_MS + 1, view)).toEqual([guest]);
  expect(invitations.at(NOW_MS + 2, view)).toEqual([]);
});

test("a replica rejects an invitation to join that is signed by a non-administrator, expired, for a member's id, or malformed", () => {
  const { view, invitations, member, invitation, take } = worldOfInvitations();
  expect(take(invitation(member(4), { signers: [newIdentity(crypto)] }))).toBe(null);
  expect(take(invitation(member(4), { notAfterMs: NOW_MS - 1 }))).toBe(null);
  expect(take(invitation(member(3)))).toBe(null);
  expect(take(Buffer.from("come in"))).toBe(null);
  expect(invitations.at(NOW_MS, view)).toEqual([]);
});

test("a newer invitation to join the cluster replaces an older one for the same replica id, which cannot be replayed", () => {
  const { view, invitations, member, invitation, take } = worldOfInvitations();
  const [first, second] = [member(4), member(4)];
  const earlier = invitation(first, { number: 1 });
  expect(take(earlier)).toEqual(first);
  expect(take(invitation(second, { number: 2 }))).toEqual(second);
  expect(take(earlier)).toBe(null);
  expect(invitations.at(NOW_MS, view)).toEqual([second]);
});

test("an invitation to join the cluster is revoked when the administrators who signed it are replaced", () => {
  const { world, view, invitations, member, invitation, take } = worldOfInvitations();
  const guest = member(4);
  expect(take(invitation(guest))).toEqual(guest);
  const { signKey } = newIdentity(crypto);
  const next = world.step(view, () => ({ type: "administrators", keys: [signKey], threshold: 1 }), 100).view;
  expect(invitations.at(NOW_MS, next)).toEqual([]);
  expect(invitations.at(NOW_MS, view)).toEqual([]);
});

test("an invitation to join the cluster is revoked once a view has used its replica id", () => {
  const { view, invitations, member, invitation, take } = worldOfInvitations();
  const [passedOver, later] = [member(view.idsBelow), member(view.idsBelow + 2)];
  for (const guest of [passedOver, later]) expect(take(invitation(guest))).toEqual(guest);
  expect(invitations.at(NOW_MS, { ...view, idsBelow: view.idsBelow + 2 })).toEqual([later]);
});

test("an invitation to join that is tied to an administrators' proposal is revoked for good when a view change voids the proposal", () => {
  const { world, view, invitations, member, invitation, take } = worldOfInvitations();
  const guest = member(4);
  const approved = invitation(guest, { only: view.digest, notAfterMs: NOW_MS + PROPOSAL_VALID_MS_MAX });
  expect(take(approved)).toEqual(guest);
  expect(invitations.at(NOW_MS + PROPOSAL_VALID_MS_MAX, view)).toEqual([guest]);
  const next = world.step(view, () => ({ type: "setF", f: 0 }), 100).view;
  expect(invitations.at(NOW_MS, next)).toEqual([]);
  expect(invitations.take(approved, next, NOW_MS)).toBe(null);
});

test("at most 16 replicas can be invited to join at a time, but an existing invitation can still be renewed at that limit", () => {
  const { view, invitations, member, invitation, take } = worldOfInvitations();
  const taken = Array.from({ length: 17 }, (_, index) => take(invitation(member(4 + index))));
  expect([invitations.at(NOW_MS, view).length, taken.at(-1)]).toEqual([16, null]);
  expect(take(invitation(member(4), { number: 2 }))).not.toBe(null);
});
