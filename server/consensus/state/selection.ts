/**
 * This file selects the batch with which a new regency must continue (protocol section 5). Its functions are pure and depend only
 * on the STOPDATAs. So every replica can check the choice of the synchronizer.
 *
 * Why it is safe:
 *  - Q members have an accept record of a decided batch. Any n-f senders of STOPDATAs include more than f of these members. So at least one
 *    of the STOPDATAs contains such a record from a correct replica.
 *  - In one (instance, regency) at most one batch has a write certificate, because correct replicas send only one WRITE there.
 *  - A record for instance I proves that all instances below I are decided.
 *  - In cft mode a leader proposes only once in one (instance, regency). Because Q + (n-f) > n, at least one of the Q members with the
 *    record is among the senders of the STOPDATAs.
 */
import { certificateChecks, type SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import { type Certificate, type StopData, stopDataStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";

/** Returns true if the first accept record is newer than the second one. Records are compared by instance, then by regency. */
export function isNewer(
  a: { readonly instance: number; readonly regency: number },
  b: { readonly instance: number; readonly regency: number } | null,
): boolean {
  return b === null || a.instance > b.instance || (a.instance === b.instance && a.regency > b.regency);
}

/**
 * Returns the newest accept record in these STOPDATAs: the one with the highest (instance, regency). Returns null if none of the senders
 * has accepted a batch in this view.
 */
export function selected(stopData: readonly StopData[]): Certificate | null {
  let newest: Certificate | null = null;
  for (const { record } of stopData) if (record && isNewer(record, newest)) newest = record;
  return newest;
}

/**
 * Returns more members that may have the selected batch, besides those that reported it: the voters of its certificate, or in cft mode all
 * members.
 */
export function keepersOf(view: View, selection: Certificate): ReplicaId[] {
  return view.mode === "cft" ? view.members.map(({ id }) => id) : selection.votes.map((vote) => vote.replica);
}

/** Returns the replica that collects the STOPDATAs of a regency. It is the same whether or not leaders take turns. */
export function synchronizerOf(view: View, regency: number): ReplicaId {
  return (view.members[regency % view.n] as { id: ReplicaId }).id;
}

/**
 * Returns the signatures to check before a STOPDATA for `regency` may be used. Returns null if no correct replica can have sent it: its
 * sender is not a member, or its record is not a certificate from an earlier regency of this view.
 */
export function stopDataChecks(view: View, regency: number, data: StopData): SignatureCheck[] | null {
  const member = memberOf(view, data.replica);
  if (!member) return null;
  const { record, signature } = data;
  const place = { view: view.id, regency, replica: data.replica };
  const statement = stopDataStatement(view.cluster, place, record);
  const own: SignatureCheck = { publicKey: member.signKey, statement, signature, relayed: true };
  if (!record) return [own];
  const certificate = record.regency < regency ? certificateChecks(view, record) : null;
  return certificate ? [own, ...certificate] : null;
}

/**
 * Returns the STOPDATAs, each with the signatures that must be checked. It leaves out STOPDATAs that cannot be valid, and repeated ones.
 */
export function checkable(
  view: View,
  regency: number,
  stopData: readonly StopData[],
): { readonly data: StopData; readonly checks: readonly SignatureCheck[] }[] {
  const seen = new Set<ReplicaId>();
  const found: { data: StopData; checks: readonly SignatureCheck[] }[] = [];
  for (const data of stopData) {
    if (seen.has(data.replica)) continue;
    const checks = stopDataChecks(view, regency, data);
    if (!checks) continue;
    seen.add(data.replica);
    found.push({ data, checks });
  }
  return found;
}
