/**
 * Selects the batch with which a new regency must continue (protocol section 5). It depends only on the STOPDATAs, so
 * every replica can check the synchronizer's choice.
 *
 * Why it is safe:
 * - Q members have an accept record of a decided batch. Any n-f STOPDATAs include more than f of them, and therefore a
 *   correct one.
 * - In one round at most one batch has a write certificate, because correct replicas send one WRITE there.
 * - A record for instance I proves that all instances below I are decided.
 * - In cft mode a leader proposes once in a round, and Q + (n-f) > n.
 */
import { certificateChecks, type SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import { type Certificate, type StopData, stopDataStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";

export function isNewer(
  a: { readonly instance: number; readonly regency: number },
  b: { readonly instance: number; readonly regency: number } | null,
): boolean {
  return b === null || a.instance > b.instance || (a.instance === b.instance && a.regency > b.regency);
}

/** Null if no sender has accepted a batch in this view. */
export function selected(stopData: readonly StopData[]): Certificate | null {
  let newest: Certificate | null = null;
  for (const { record } of stopData) if (record && isNewer(record, newest)) newest = record;
  return newest;
}

/** Additional members that may have the selected batch. */
export function keepersOf(view: View, selection: Certificate): ReplicaId[] {
  // A certificate of cft mode has no votes that would name them, and any member may have decided the batch.
  return view.mode === "cft" ? view.members.map(({ id }) => id) : selection.votes.map((vote) => vote.replica);
}

/** The member that coordinates a regency's leader change, with or without rotation. */
export function synchronizerOf(view: View, regency: number): ReplicaId {
  return (view.members[regency % view.n] as { id: ReplicaId }).id;
}

/**
 * The signature checks for a STOPDATA. Null if it is from a non-member, or its record is not from an earlier regency of
 * this view.
 */
export function stopDataChecks(view: View, regency: number, data: StopData): SignatureCheck[] | null {
  const member = memberOf(view, data.replica);
  if (!member) return null;
  const { record, signature } = data;
  const place = { view: view.id, regency, replica: data.replica };
  const statement = stopDataStatement(view.cluster, place, record);
  const own: SignatureCheck = { publicKey: member.signKey, statement, signature, relayed: true };
  // Even "nothing accepted" needs its member's signature, or a synchronizer could forge it to hide a decided batch.
  if (!record) return [own];
  // A correct member sends its STOPDATA before it accepts anything in the regency. The certificate is checked too, or a
  // faulty member could win the selection with a record that it made up.
  const certificate = record.regency < regency ? certificateChecks(view, record) : null;
  return certificate ? [own, ...certificate] : null;
}

export function checkable(
  view: View,
  regency: number,
  stopData: readonly StopData[],
): { readonly data: StopData; readonly checks: readonly SignatureCheck[] }[] {
  const seen = new Set<ReplicaId>();
  const found: { data: StopData; checks: readonly SignatureCheck[] }[] = [];
  for (const data of stopData) {
    // Copies of one member's STOPDATA must not add up to n-f, which could leave out all who accepted a decided batch.
    if (seen.has(data.replica)) continue;
    const checks = stopDataChecks(view, regency, data);
    // An invalid entry is only skipped: n-f valid ones make the selection safe, whatever comes with them.
    if (!checks) continue;
    seen.add(data.replica);
    found.push({ data, checks });
  }
  return found;
}
