/**
 * Lets a joining replica fetch the state, and waits for its READY (protocol section 7). The administrators' invitation
 * goes to every member repeatedly, because a member may be down, or may restart and forget it. Guarantees:
 * - A READY counts only if the cluster would accept the change with it.
 * - The wait ends if the change has become impossible.
 * - Apart from the READY, nothing that the replica sends is trusted.
 */

import { aborted, pause } from "../../client/base/cancelling.ts";
import type { Clock } from "../../client/base/ports.ts";
import { textOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { roughDurationText, TIME_AHEAD_MS_MAX } from "../../protocol/base/time-ahead.ts";
import { parseReady, type ReadyAnswer } from "../../protocol/config/member-file.ts";
import type { Ready } from "../../protocol/membership/reconfiguration.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import type { MemberRequest } from "./member-requests.ts";

export const READY_WAIT_MS = 10 * 60_000;
const POLL_MS = 500;
const POLL_EVERY_MS = 5_000;
const LIMITS = { timeoutMs: 2_000, bytesMax: 64 * 1024 };
const FETCHING = "it is fetching the state";

export interface Joining {
  /** The current view, with its members' current addresses. */
  readonly view: View;
  /** The replica, with the keys and the address that it will have after the change. */
  readonly member: Member;
  /** The replica, with the address at which it answers before the change. */
  readonly at: Member;
  /** Null if the replica is a member already. */
  readonly invitation: Uint8Array | null;
  /** How far the replica says that the cluster's time is ahead of its clock. */
  readonly timeAheadMs?: number | undefined;
}

/** Like `MemberRequests.ask`; never rejects. */
export type AskMember = (
  member: Member,
  request: MemberRequest,
) => Promise<
  { readonly problem: null; readonly status: number; readonly body: Uint8Array } | { readonly problem: string }
>;

export interface ReadinessOptions {
  readonly clock: Clock;
  readonly ask: AskMember;
  /** The fetch progress that the replica reports, or null. */
  readonly howFar?: ((at: Member) => Promise<string | null>) | undefined;
  /**
   * Called repeatedly, because the view may change. @throws QuorateError REFUSED if the change has become impossible
   */
  readonly readJoining: () => Promise<Joining>;
  /** Whether the cluster would accept the change with this READY. */
  accepts(ready: Ready): boolean;
  /** 10 minutes by default. */
  readonly waitMs: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** `detail` is the fetch progress that the replica reports. */
  onProgress(text: string, detail: string | null): void;
}

/** @throws QuorateError TIMEOUT with the replica's last answer; REFUSED, ABORTED */
export async function readiness(options: ReadinessOptions): Promise<Ready> {
  const { clock, waitMs = READY_WAIT_MS, signal } = options;
  const end = clock.monotonicMs() + waitMs;
  let joining = await invited(options);
  let polledAt = clock.monotonicMs();
  for (;;) {
    const { view, member, at } = joining;
    const told = await askReady(options, joining);
    if (typeof told !== "string") {
      const mine = told.replica === member.id && told.view === view.digest;
      if (mine && options.accepts(told.ready)) return told.ready;
    }
    const said = typeof told === "string" ? told : "its answer is for another view, or is not signed with its keys";
    if (clock.monotonicMs() >= end) {
      const message = `replica ${member.id} is not ready: ${said}; check that it is running, read its log, and try again`;
      throw new QuorateError("TIMEOUT", message, { replica: member.id });
    }
    const detail = told === FETCHING ? ((await options.howFar?.(at)) ?? null) : null;
    options.onProgress(`waiting for replica ${member.id}: ${said}`, detail);
    await pause(clock, Math.min(POLL_MS, Math.max(1, end - clock.monotonicMs())), signal);
    if (signal?.aborted) throw aborted(signal);
    if (clock.monotonicMs() - polledAt < POLL_EVERY_MS) continue;
    joining = await invited(options);
    polledAt = clock.monotonicMs();
  }
}

async function invited({ ask, readJoining }: ReadinessOptions): Promise<Joining> {
  const joining = await readJoining();
  const { view, invitation: body } = joining;
  if (body) await Promise.all(view.members.map((member) => ask(member, { path: "/invitation", body, ...LIMITS })));
  return joining;
}

/** Returns the READY, or a string that says why there is none. */
async function askReady(
  { ask }: ReadinessOptions,
  { at: member, timeAheadMs = 0 }: Joining,
): Promise<ReadyAnswer | string> {
  const answer = await ask(member, { path: "/ready", ...LIMITS });
  if (answer.problem !== null) {
    return `it is not responding at ${member.host} (${answer.problem}); its client port opens when it has fetched the state`;
  }
  if (answer.status === 404 && timeAheadMs > TIME_AHEAD_MS_MAX)
    return `it says that its clock is ${roughDurationText(timeAheadMs)} behind the cluster's time`;
  if (answer.status === 404) return FETCHING;
  return parseReady(textOf(answer.body) ?? "") ?? `it sent an unexpected response (HTTP ${answer.status})`;
}
