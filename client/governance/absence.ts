/**
 * Checks which members are running before the view changes (protocol section 7, "Administrators"). A view needs n-f
 * running members, not only a quorum: a leader change waits for that many, and the new view may have another leader.
 * The reports are unproven, so the result is a warning and never a refusal.
 */
import { textOf } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type KnownAddresses, reachedView } from "../../protocol/membership/address-list.ts";
import { changedView } from "../../protocol/membership/next-view.ts";
import {
  awaitsReady,
  type Change,
  decodeReconfiguration,
  type Reconfiguration,
  readyOf,
  sameAddress,
} from "../../protocol/membership/reconfiguration.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { parseStatus } from "../../protocol/status.ts";
import type { MemberAnswer, MemberRequests } from "../admin/member-requests.ts";
import { hasVotingState } from "../admin/serving.ts";
import { pause } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import { quoted } from "../base/text.ts";
import type { Finding } from "./finding.ts";

export const STOPS_CLUSTER = "STOPS_CLUSTER";

export const STATUS = { path: "/status", timeoutMs: 2_000, bytesMax: 1024 * 1024 };
/** How long to wait for a member that is not voting, as happens briefly after startup or a view change. */
const SETTLE_MS = 1_000;

export interface AbsenceSources {
  readonly crypto: Crypto;
  readonly clock: Clock;
  readonly members: Pick<MemberRequests, "ask">;
  readonly known: () => KnownAddresses;
}

export type PlannedChange = Pick<Reconfiguration, "expected" | "change">;

type Absent = Map<ReplicaId, string>;

/** Steps that cannot be decoded are left out; the review refuses them. */
export function reconfigurationsIn(steps: readonly Step[]): Reconfiguration[] {
  return steps.flatMap(({ type, body }) => {
    const read = type === "reconfigure" ? decoded(() => decodeReconfiguration(body)) : null;
    return read === null || isRejection(read) ? [] : [read];
  });
}

/** Returns at most one warning. Intermediate views are checked too, since each must order the next change. */
export async function absenceWarnings(sources: AbsenceSources, changes: readonly PlannedChange[]): Promise<Finding[]> {
  const now = reachedView(sources.known());
  const stages = stagesOf(sources.crypto, sources.known().chain.newest, changes);
  const last = stages.at(-1)?.view;
  if (!last) return [];
  const absent = await absentNow(sources, now);
  const unchecked = new Map<ReplicaId, Member>();
  const moved: Member[] = [];
  for (const { change, view } of stages) {
    const placed = placedBy(change, { now, view });
    if (placed) {
      const before = memberOf(now, placed.id);
      if (before && !absent.has(placed.id)) moved.push(before);
      unchecked.set(placed.id, placed);
      absent.delete(placed.id);
    }
    // The proposer controls these addresses, so contact them only if they could change the result.
    if (absentIn(view, absent).length + unchecked.size <= view.f) continue;
    for (const member of unchecked.values()) {
      const why = await whyNotThere(sources, member, memberOf(now, member.id));
      if (why !== null) absent.set(member.id, why);
    }
    unchecked.clear();
    if (absentIn(view, absent).length > view.f) return [{ code: STOPS_CLUSTER, text: stopText(view, absent, moved) }];
  }
  const { length } = absentIn(last, absent);
  if (length === 0) return [];
  const spare = Math.max(0, last.f - length - unchecked.size);
  const text = `absent: ${absentText(last, absent)}; afterwards ${spare === 0 ? "no other replica" : `only ${spare} more`} may stop`;
  return [{ code: "ABSENT_MEMBERS", text }];
}

/** Warns if fewer than n-f members are running: they may form a quorum, but cannot change the leader. */
export async function leaderMoveWarnings(sources: AbsenceSources): Promise<Finding[]> {
  const view = reachedView(sources.known());
  if (view.quorum >= view.reachable) return [];
  const absent = await absentNow(sources, view);
  return absent.size > view.f ? [{ code: STOPS_CLUSTER, text: stopText(view, absent, []) }] : [];
}

async function absentNow(sources: AbsenceSources, view: View): Promise<Absent> {
  const absent: Absent = new Map();
  await Promise.all(
    view.members.map(async (member) => {
      const why = await whyAbsent(sources, member, view);
      if (why !== null) absent.set(member.id, why);
    }),
  );
  return absent;
}

/** Leaves out changes that are done or impossible. */
function stagesOf(crypto: Crypto, first: View, changes: readonly PlannedChange[]): { change: Change; view: View }[] {
  let view = first;
  return changes.flatMap(({ expected, change }) => {
    if (expected !== view.digest) return [];
    const made = changedView(crypto, view, { change, instance: readyOf(change)?.instance ?? 0 });
    if ("refused" in made) return [];
    view = made.view;
    return [{ change, view }];
  });
}

/** The member whose new address must be checked, if any. A member that must send READY proves its reachability that way. */
function placedBy(change: Change, { now, view }: { now: View; view: View }): Member | undefined {
  if ("member" in change) return awaitsReady(change) ? undefined : change.member;
  if (change.type !== "setAddress") return undefined;
  const before = memberOf(now, change.id);
  return before && sameAddress(before, change.address) ? undefined : memberOf(view, change.id);
}

/** An "unsupported" or "refused" answer still shows that the member is running. */
function problemOf(answer: MemberAnswer): string | null {
  return answer.problem === null || ["unsupported", "refused"].includes(answer.cause) ? null : answer.problem;
}

async function whyAbsent({ members, clock }: AbsenceSources, member: Member, view: View): Promise<string | null> {
  for (let settled = false; ; settled = true) {
    const answer = await members.ask(member, STATUS);
    const status = answer.problem === null ? parseStatus(textOf(answer.body) ?? "") : null;
    if (!status) return problemOf(answer);
    const linked = view.n - (status.peers ?? []).filter(({ connected }) => !connected).length;
    const votes = status.votes || hasVotingState(status);
    if (votes && linked >= view.quorum) return null;
    if (settled) return votes ? "cannot reach a quorum" : `does not vote; its state is ${quoted(status.state ?? "")}`;
    await pause(clock, SETTLE_MS, undefined);
  }
}

async function whyNotThere({ members }: AbsenceSources, member: Member, before?: Member): Promise<string | null> {
  if (problemOf(await members.ask(member, STATUS)) !== null) {
    return `no answer at its new address ${hostPort(member.host, member.clientPort)}`;
  }
  const opensPort = before?.host === member.host && before.peerPort !== member.peerPort;
  return opensPort ? `may be unreachable at its new peer port ${member.peerPort}` : null;
}

function absentIn({ members }: View, absent: Absent): ReplicaId[] {
  return members.map(({ id }) => id).filter((id) => absent.has(id));
}

function absentText(view: View, absent: Absent): string {
  return absentIn(view, absent)
    .map((id) => `replica ${id} (${absent.get(id)})`)
    .join(", ");
}

/** `moved` are the running members that change address, with their old addresses. */
function stopText(view: View, absent: Absent, moved: readonly Member[]): string {
  const { n, f, quorum, reachable, administratorThreshold } = view;
  const running = n - absentIn(view, absent).length;
  const when = running < quorum ? "" : " at the next leader change, possibly at once";
  const back = moved
    .filter(({ id }) => absentIn(view, absent).includes(id))
    .map(({ id, host, clientPort, peerPort, adminPort }) => `${id}=${host},${clientPort},${peerPort},${adminPort}`);
  const signing = administratorThreshold > 1 ? " --sign-only FILE" : "";
  const restore =
    back.length > 0 ? `, or restore the old address with: kv view set-addresses ${back.join(" ")}${signing}` : "";
  return [
    `this change would stop the cluster${when}: with n=${n} and f=${f} it needs ${reachable} running replicas, and would have ${running}.`,
    `Absent: ${absentText(view, absent)}.`,
    "Start or replace them first, because a stopped cluster cannot undo the change.",
    `To recover afterwards, bring ${reachable - running} of them back${restore}`,
  ].join(" ");
}
