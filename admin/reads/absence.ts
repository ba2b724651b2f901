/**
 * Checks which members are running before the view changes (protocol section 7, "Administrators"). A view needs n-f
 * running members, not only a quorum: a leader change waits for that many, and the new view may have another leader.
 * The reports are unproven, so `--force` overrides every result.
 */

import { pause } from "../../client/base/cancelling.ts";
import type { Clock } from "../../client/base/ports.ts";
import { quoted } from "../../client/base/text.ts";
import { hex, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { FORBIDDEN } from "../../protocol/gateway/sealed-request.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type KnownAddresses, reachedView } from "../../protocol/membership/address-list.ts";
import { awaitsReady, type Change, sameAddress } from "../../protocol/membership/reconfiguration.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { parseStatus, READY_LAG_MAX, type ReportedStatus } from "../../protocol/status.ts";
import type { MemberAnswer, MemberRequests } from "../members/member-requests.ts";
import { hasVotingState, isVoting } from "../members/serving.ts";
import { type Finding, STOPS_CLUSTER, STRANDS_CLUSTER } from "../review/finding.ts";
import { type PlannedChange, reconfigurationsIn, stagesOf } from "../review/plan.ts";
import { median } from "./settling.ts";

export const STATUS = { path: "/status", timeoutMs: 2_000, bytesMax: 1024 * 1024 };
/** A dead member uses up the whole wait, so a long timeout would delay its own replacement. */
const STATUS_MS_MAX = 10_000;
/** How long to wait for a member that is not voting, as happens briefly after startup or a view change. */
const SETTLE_MS = 1_000;
/** A joiner that has a single source can pause for a few seconds between answers. */
const JOINER_POLLS = 7;

export interface AbsenceSources {
  readonly crypto: Crypto;
  readonly clock: Clock;
  readonly members: Pick<MemberRequests, "ask">;
  readonly known: () => KnownAddresses;
  /** The user's timeout, which extends the wait for a status. */
  readonly statusTimeoutMs?: number | undefined;
  /** Also tries the admin port. */
  readonly anyPort?: { status(member: Member, timeoutMs: number): Promise<ReportedStatus | null> } | undefined;
}

interface Absence {
  readonly why: string;
  /** Undefined if it is unknown whether it has its journal. */
  readonly forgotten?: boolean | undefined;
  /** The change gives it a key that it does not have, so it cannot return. */
  readonly keyless?: boolean;
}

type Absent = Map<ReplicaId, Absence>;

/** Never shorter than the default, because a member that is wrongly taken for absent can block a change. */
export function statusRequestOf({ statusTimeoutMs = 0 }: Pick<AbsenceSources, "statusTimeoutMs">): typeof STATUS {
  return { ...STATUS, timeoutMs: Math.min(Math.max(statusTimeoutMs, STATUS.timeoutMs), STATUS_MS_MAX) };
}

export function statusIn(answer: MemberAnswer): ReportedStatus | null {
  return answer.problem === null ? parseStatus(textOf(answer.body) ?? "") : null;
}

/** Null if the member does not answer. A restored cluster often has the addresses of the old one. */
export async function statusOf(sources: AbsenceSources, member: Member): Promise<ReportedStatus | null> {
  const request = statusRequestOf(sources);
  const status = await (sources.anyPort?.status(member, request.timeoutMs) ??
    sources.members.ask(member, request).then(statusIn));
  return status?.cluster === hex(sources.known().chain.genesis.cluster) ? status : null;
}

/** The check of any steps. Steps that are `signed` are about to be sent. */
export function warningsBefore(
  sources: AbsenceSources,
  steps: readonly Step[],
  { signed = false } = {},
): Promise<Finding[]> {
  const movesLeader = steps.length === 1 && steps[0]?.type === "move";
  return movesLeader ? leaderMoveWarnings(sources) : absenceWarnings(sources, reconfigurationsIn(steps), { signed });
}

/** Intermediate views are checked too, since each must order the next change. */
export async function absenceWarnings(
  sources: AbsenceSources,
  changes: readonly PlannedChange[],
  { signed = false } = {},
): Promise<Finding[]> {
  const now = reachedView(sources.known());
  const stages = stagesOf(sources.crypto, sources.known().chain.newest, changes);
  const last = stages.at(-1)?.view;
  if (!last) return [];
  const absent = await absentNow(sources, now);
  const unchecked = new Map<ReplicaId, Member>();
  const moved: Member[] = [];
  const notes: Finding[] = [];
  for (const { change, view } of stages) {
    const placed = placedBy(change, { now, view });
    if (placed) {
      const before = memberOf(now, placed.id);
      if (before && !absent.has(placed.id)) moved.push(before);
      unchecked.set(placed.id, placed);
      absent.delete(placed.id);
    }
    if (change.type === "rotateKey" && (await hasLostNextKey(sources, now, change))) {
      // Without a READY, `kv` waits for one. Only a party that has kept an earlier READY can make the change.
      if (awaitsReady(change)) notes.push(keyLost(change.id));
      else absent.set(change.id, KEYLESS);
    }
    // The proposer controls these addresses, so before the approval they are contacted only if they could change the
    // result.
    const isNeeded = absentIn(view, absent).length + unchecked.size > view.f;
    if (!isNeeded && !(signed && "member" in change)) continue;
    for (const member of unchecked.values()) {
      const before = memberOf(now, member.id);
      const why = await (before ? whyNotMoved(sources, member, before) : whyNotJoining(sources, member, notes));
      if (why) absent.set(member.id, why);
    }
    unchecked.clear();
    if (absentIn(view, absent).length <= view.f) continue;
    const strands = countLostJournals({ now, view }, absent) > view.f;
    const stop = { code: STOPS_CLUSTER, text: stopText(view, absent, moved, strands) };
    return [stop, ...(strands ? [STRANDS] : []), ...notes.filter(({ code }) => code === NEXT_KEY_LOST)];
  }
  const { length } = absentIn(last, absent);
  if (length === 0) return notes;
  const spare = Math.max(0, last.f - length - unchecked.size);
  const text = `absent: ${absentText(last, absent)}; afterwards ${spare === 0 ? "no other replica" : `only ${spare} more`} may stop`;
  return [{ code: "ABSENT_MEMBERS", text }, ...notes];
}

const STRANDS: Finding = {
  code: STRANDS_CLUSTER,
  text: "the stop is permanent if the absent replicas have lost their data, because they can recover only while the others decide",
};

const KEYLESS: Absence = {
  why: "no longer has the new key, so it could never vote again; start again with kv init --rotate-key",
  keyless: true,
};

const NEXT_KEY_LOST = "NEXT_KEY_LOST";

function keyLost(id: ReplicaId): Finding {
  const text = `replica ${id} no longer has the new key, so it could never vote again if a withheld approval completes this proposal; restore the key, or void the proposal with another change of the view, such as a new rotation`;
  return { code: NEXT_KEY_LOST, text };
}

/** A READY can outlive the key that signed it. */
export async function hasLostNextKey(
  sources: AbsenceSources,
  now: View,
  change: Extract<Change, { type: "rotateKey" }>,
): Promise<boolean> {
  const member = memberOf(now, change.id);
  if (!member) return false;
  const status = statusIn(await sources.members.ask(member, statusRequestOf(sources)));
  return status?.nextKey !== undefined && status.view <= now.id && status.nextKey !== hex(change.signKey);
}

/**
 * How many members of `view` may lack their data: f of the present ones, unless more say so, any joiner, and any
 * without its key.
 */
function countLostJournals({ now, view }: { now: View; view: View }, absent: Absent): number {
  const all = absentIn(view, absent).filter((id) => absent.get(id)?.forgotten !== false);
  const members = all.filter((id) => memberOf(now, id) && !absent.get(id)?.keyless);
  const known = members.filter((id) => absent.get(id)?.forgotten).length;
  return Math.max(known, Math.min(members.length, now.f)) + all.length - members.length;
}

/** Warns if fewer than n-f members are running: they may form a quorum, but cannot change the leader. */
async function leaderMoveWarnings(sources: AbsenceSources): Promise<Finding[]> {
  const view = reachedView(sources.known());
  if (view.quorum >= view.reachable) return [];
  const absent = await absentNow(sources, view);
  return absent.size > view.f ? [{ code: STOPS_CLUSTER, text: stopText(view, absent, []) }] : [];
}

async function absentNow(sources: AbsenceSources, view: View): Promise<Absent> {
  const absent: Absent = new Map();
  await Promise.all(
    view.members.map(async (member) => {
      const why = await examine(sources, member, (status) => judgeMember(status, view));
      if (why !== null) absent.set(member.id, why);
    }),
  );
  return absent;
}

/** The member whose new address must be checked, if any. A joiner is checked once it has sent its READY. */
function placedBy(change: Change, { now, view }: { now: View; view: View }): Member | undefined {
  if ("member" in change) return awaitsReady(change) ? undefined : change.member;
  if (change.type !== "setAddress") return undefined;
  const before = memberOf(now, change.id);
  return before && sameAddress(before, change.address) ? undefined : memberOf(view, change.id);
}

/**
 * Asks again while the status shows a problem. A release that cannot report counts as running, but an emptied replica
 * refuses later keys.
 */
async function examine(
  sources: AbsenceSources,
  member: Member,
  judge: (status: ReportedStatus, earlier: ReportedStatus | null) => string | null,
  polls = 2,
): Promise<(Absence & { readonly isSilent?: boolean }) | null> {
  for (let left = polls - 1, earlier: ReportedStatus | null = null; ; left--) {
    const answer = await sources.members.ask(member, statusRequestOf(sources));
    if (answer.problem !== null) return { why: answer.problem, isSilent: answer.cause !== "refused" };
    if (answer.status === FORBIDDEN) return { why: "refuses this key" };
    const status = statusIn(answer);
    const why =
      status && (status.forgotten ? "has lost its journal, and has not recovered yet" : judge(status, earlier));
    if (!status || why === null) return null;
    // Until the others have answered, a replica does not know whether its disk was rolled back.
    if (left === 0) return { why, forgotten: status.state === "recalling" ? undefined : status.forgotten };
    earlier = status;
    await pause(sources.clock, SETTLE_MS, undefined);
  }
}

const idleText = ({ state = "" }: ReportedStatus): string => `does not vote; its state is ${quoted(state)}`;

function judgeMember(status: ReportedStatus, view: View): string | null {
  if (!isVoting({ ...status, votes: status.votes || hasVotingState(status) })) return idleText(status);
  if (status.view < view.id) return `is still in view ${status.view}`;
  const linked = view.n - (status.peers ?? []).filter(({ connected }) => !connected).length;
  return linked < view.quorum ? "cannot reach a quorum" : null;
}

const silentAt = ({ host, clientPort }: Member): Absence => ({
  why: `no answer at its new address ${hostPort(host, clientPort)}`,
});

/** A member that has moved cannot vote before the change, so only its disk is judged. */
async function whyNotMoved(sources: AbsenceSources, member: Member, before: Member): Promise<Absence | null> {
  const absence = await examine(sources, member, (status) =>
    status.state?.startsWith("disk") ? idleText(status) : null,
  );
  if (absence?.isSilent) return silentAt(member);
  const opensPort = before.host === member.host && before.peerPort !== member.peerPort;
  return absence ?? (opensPort ? { why: `may be unreachable at its new peer port ${member.peerPort}` } : null);
}

/** Adds to `notes` if the joiner answers only at its admin port. */
async function whyNotJoining(sources: AbsenceSources, member: Member, notes: Finding[]): Promise<Absence | null> {
  const absence = await examine(sources, member, judgeJoiner, JOINER_POLLS);
  if (!absence?.isSilent) return absence;
  const ask = async (): Promise<MemberAnswer> => {
    const status = await sources.anyPort?.status(member, statusRequestOf(sources).timeoutMs);
    return status
      ? { problem: null, status: 200, body: utf8(JSON.stringify(status)) }
      : { problem: "", cause: "timeout" };
  };
  const atAdminPort = await examine({ ...sources, members: { ask } }, member, judgeJoiner, JOINER_POLLS);
  if (atAdminPort) return atAdminPort.isSilent ? silentAt(member) : atAdminPort;
  const text = `replica ${member.id} runs, but it is unchecked whether clients reach it: ${silentAt(member).why}`;
  notes.push({ code: "CLIENT_PORT_UNCHECKED", text });
  return null;
}

/** A replica that is not a member gets every batch from the log, so under writes it is always fetching. */
function judgeJoiner(status: ReportedStatus, earlier: ReportedStatus | null): string | null {
  const { votes, recovery, decided, peers = [] } = status;
  const positions = peers.flatMap((peer) => (peer.connected ? (peer.decided ?? []) : []));
  const isNear = positions.length > 0 && median(positions) - decided <= READY_LAG_MAX;
  const follows = !recovery || (earlier !== null && decided > earlier.decided && isNear);
  return votes !== false && follows ? null : idleText(status);
}

function absentIn({ members }: View, absent: Absent): ReplicaId[] {
  return members.map(({ id }) => id).filter((id) => absent.has(id));
}

function absentText(view: View, absent: Absent): string {
  return absentIn(view, absent)
    .map((id) => `replica ${id} (${absent.get(id)?.why})`)
    .join(", ");
}

/** `moved` are the running members that change address, with their old addresses. */
function stopText(view: View, absent: Absent, moved: readonly Member[], strands = false): string {
  const { n, f, quorum, reachable, administratorThreshold } = view;
  const running = n - absentIn(view, absent).length;
  const back = moved
    .filter(({ id }) => absentIn(view, absent).includes(id))
    .map(({ id, host, clientPort, peerPort, adminPort }) => `${id}=${host},${clientPort},${peerPort},${adminPort}`);
  const unless = running + back.length >= reachable ? " unless the new address works" : "";
  const when = unless || (running < quorum ? "" : " at the next leader change, possibly at once");
  const signing = administratorThreshold > 1 ? " --sign-only FILE" : "";
  const restore =
    back.length > 0 ? `, or restore the old address with: kv view set-addresses ${back.join(" ")}${signing}` : "";
  return [
    `this change would stop the cluster${when}: with n=${n} and f=${f} it needs ${reachable} running replicas, and would have ${running}.`,
    `Absent: ${absentText(view, absent)}.`,
    "Start or replace them first, because a stopped cluster cannot undo the change.",
    `To recover afterwards, bring ${reachable - running} of them back${strands ? " with their data" : ""}${restore}`,
  ].join(" ");
}
