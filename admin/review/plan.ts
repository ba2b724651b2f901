/**
 * The effects of a membership change, shown before an administrator signs it. All functions are pure. A change that
 * the cluster would refuse is refused here with the same code.
 */

import { sameBytes } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { REPLICA_ID_MAX, REPLICAS_MAX } from "../../protocol/base/limits.ts";
import { hostPort, requireValidHost } from "../../protocol/config/host-name.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { addressUsed, changedView, REFUSALS, type RefusalCode } from "../../protocol/membership/next-view.ts";
import {
  type Address,
  type Change,
  decodeReconfiguration,
  type Reconfiguration,
  readyOf,
  sameAddress,
} from "../../protocol/membership/reconfiguration.ts";
import { faultsTolerated, type Member, memberOf, replicasFor, type View } from "../../protocol/ordering/view.ts";

/** A new replica's id may skip this many numbers before the plan points it out. */
const IDS_SKIPPED_MAX = 1_000;

export interface Sizes {
  readonly n: number;
  readonly f: number;
  readonly quorum: number;
  /**
   * How many replicas may be down at once, the leader included. A leader change needs n-f, which can exceed the quorum.
   */
  readonly mayStop: number;
}

export interface Plan {
  readonly text: string;
  readonly next: View;
  readonly before: Sizes;
  readonly after: Sizes;
  readonly notes: readonly string[];
}

/**
 * @throws QuorateError REFUSED if the cluster would refuse the change; INVALID_ARGUMENT for an invalid host
 */
export function planOf(crypto: Crypto, view: View, change: Change): Plan {
  requireValidHost(change);
  const made = changedView(crypto, view, { change, instance: readyOf(change)?.instance ?? 0 });
  if ("refused" in made) {
    const { refused } = made;
    const why = refusalText(view, change, refused);
    throw new QuorateError("REFUSED", `the change is refused: ${why} (${refused})`, { reason: refused });
  }
  const sizes = ({ n, f, quorum }: View): Sizes => ({ n, f, quorum, mayStop: f });
  const before = sizes(view);
  const after = sizes(made.view);
  const notes = notesOn(view, { change, before, after });
  return { text: textOf(view, change), next: made.view, before, after, notes };
}

function refusalText(view: View, change: Change, refused: RefusalCode): string {
  if (refused === "SIZES") return sizesRefused(view, change);
  if (refused === "ID_USED" && "member" in change) return `${REFUSALS.ID_USED}; ${idAdvice(view, change)}`;
  return REFUSALS[refused];
}

function idAdvice(view: View, change: Extract<Change, { member: Member }>): string {
  const { member } = change;
  // After a repeated command, nobody must be told to stop a member.
  const present = memberOf(view, member.id);
  if (present && (sameBytes(present.signKey, member.signKey) || sameAddress(present, member)))
    return `replica ${present.id} at ${place(present)} is already a member`;
  const replaces = change.type === "replace" && addressUsed(view.members, member) ? ` --replaces ${change.id}` : "";
  const again = `repeat its kv init --join or kv party init --join with --id ${view.idsBelow}${replaces} and an empty --dir`;
  return `stop the new replica at ${place(member)}, ${again}, start it, and use its new file here`;
}

function sizesRefused(view: View, change: Change): string {
  const { mode } = view;
  const n = view.n + Number(change.type === "add") - Number(change.type === "remove");
  const { f } = change.type === "setF" ? change : view;
  if (n > REPLICAS_MAX) return `a cluster has at most ${REPLICAS_MAX} replicas; there would be ${n}`;
  return `f=${f} needs ${replicasFor({ f, mode })} replicas in ${mode} mode; there would be ${n}`;
}

function place({ host, clientPort }: Pick<Member, "host" | "clientPort">): string {
  return hostPort(host, clientPort);
}

/** Shows all three ports, unless the other two move with the client port. */
function moveText(from: Address, to: Address): string {
  const whole = (address: Address): string => `${place(address)},${address.peerPort},${address.adminPort}`;
  const shift = to.clientPort - from.clientPort;
  const movesAlong = to.peerPort - from.peerPort === shift && to.adminPort - from.adminPort === shift;
  const text = movesAlong && place(from) !== place(to) ? place : whole;
  return `from ${text(from)} to ${text(to)}`;
}

function textOf(view: View, change: Change): string {
  switch (change.type) {
    case "add":
      return `add replica ${change.member.id} at ${place(change.member)}`;
    case "remove":
      return `remove replica ${change.id}`;
    case "replace":
      return `replace replica ${change.id} by replica ${change.member.id} at ${place(change.member)}`;
    case "setF":
      return `set f from ${view.f} to ${change.f}`;
    case "setAddress":
      return `move replica ${change.id} ${moveText(memberOf(view, change.id) as Member, change.address)}`;
    case "rotateKey":
      return `change the keys of replica ${change.id}`;
    case "administrators":
      return `set the administrators' keys: ${change.threshold} of ${change.keys.length} must sign`;
    default:
      return assertNever(change);
  }
}

function moveNote(view: View, { id, address }: Extract<Change, { type: "setAddress" }>): string {
  if (memberOf(view, id)?.host === address.host) return "the replica moves to the new ports by itself";
  // The only member keeps its old address open, because nobody else could tell clients the new one.
  if (view.n === 1)
    return "if this is another machine, the replica keeps accepting writes at its old address; stop it before you copy its directory, and then start it there";
  return "if this is another machine, start the replica there first, with listen.host in its node.yaml; otherwise it stops answering until you start it there";
}

export function skippedIdNotes({ idsBelow }: View, { id }: Member): string[] {
  if (id > idsBelow + IDS_SKIPPED_MAX)
    return [`replica ids must increase, so only ${REPLICA_ID_MAX - id} will remain for new replicas`];
  return id > idsBelow
    ? [`afterwards no replica with an id below ${id} can join; if one is waiting, add it first`]
    : [];
}

function notesOn(
  view: View,
  { change, before, after }: { change: Change; before: Sizes; after: Sizes },
): readonly string[] {
  const notes: string[] = [];
  const { mode } = view;
  const most = faultsTolerated({ n: after.n, mode });
  if (after.f === 0) notes.push("afterwards no replica may be faulty");
  else if (after.f < before.f)
    notes.push(`f drops from ${before.f} to ${after.f}: afterwards at most ${after.f} may be faulty`);
  if (most > after.f && change.type !== "setF") {
    const how = view.administratorThreshold > 1 ? " --propose" : "";
    notes.push(`${after.n} replicas can tolerate ${most} faulty ones: kv view set-f ${most}${how}`);
  }
  if ("member" in change) notes.push(...skippedIdNotes(view, change.member));
  if (change.type === "setAddress") notes.push(moveNote(view, change));
  if (change.type === "administrators" && change.keys.length === change.threshold) {
    const { threshold } = change;
    const lost =
      threshold === 1 ? "there is one key: if it is lost" : `all ${threshold} keys must sign: if one is lost`;
    notes.push(`${lost}, the cluster can no longer be changed`);
  }
  return notes;
}

export type PlannedChange = Pick<Reconfiguration, "expected" | "change">;

/** Steps that cannot be decoded are left out; the review refuses them. */
export function reconfigurationsIn(steps: readonly Step[]): Reconfiguration[] {
  return steps.flatMap(({ type, body }) => {
    const read = type === "reconfigure" ? decoded(() => decodeReconfiguration(body)) : null;
    return read === null || isRejection(read) ? [] : [read];
  });
}

/** Leaves out changes that are done or impossible. */
export function stagesOf(crypto: Crypto, first: View, changes: readonly PlannedChange[]) {
  let view = first;
  return changes.flatMap(({ expected, change }) => {
    if (expected !== view.digest) return [];
    const made = changedView(crypto, view, { change, instance: readyOf(change)?.instance ?? 0 });
    if ("refused" in made) return [];
    view = made.view;
    return [{ change, view }];
  });
}
