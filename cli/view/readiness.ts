/**
 * Lets a joining replica fetch the state, and waits for its READY (protocol section 7). The administrators' invitation
 * goes to every member repeatedly, because a member may be down, or may restart and forget it. Guarantees:
 * - A READY counts only if the cluster would accept the change with it.
 * - The wait ends if the change has become impossible.
 * - Apart from the READY, nothing that the replica sends is trusted.
 */

import { setTimeout as pause } from "node:timers/promises";
import type { MemberRequest } from "../../client/admin/member-requests.ts";
import { textOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { parseReady, type ReadyAnswer } from "../../protocol/config/member-file.ts";
import type { Ready } from "../../protocol/membership/reconfiguration.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";

const POLL_MS = 500;
const LOOK_EVERY_MS = 5_000;
const LIMITS = { timeoutMs: 2_000, bytesMax: 64 * 1024 };
const FETCHING = "it fetches the state";

export interface Joining {
  /** The current view, with its members' current addresses. */
  readonly view: View;
  /** The replica, with the keys and the address that it will have after the change. */
  readonly member: Member;
  /** The replica, with the address at which it answers before the change. */
  readonly at: Member;
  /** Null if the replica is a member already. */
  readonly invitation: Uint8Array | null;
}

/** `MemberRequests.ask` is one. It never rejects. */
export type AskMember = (
  member: Member,
  request: MemberRequest,
) => Promise<
  { readonly problem: null; readonly status: number; readonly body: Uint8Array } | { readonly problem: string }
>;

export interface Awaited {
  readonly ask: AskMember;
  /** The replica's own account of how much it has fetched, or null. */
  readonly howFar?: (at: Member) => Promise<string | null>;
  /**
   * Called repeatedly, because the view may change. @throws QuorateError REFUSED if the change has become impossible
   */
  readonly look: () => Promise<Joining>;
  /** Whether the cluster would accept the change with this READY. */
  accepts(ready: Ready): boolean;
  readonly waitMs: number;
  /** `detail` is the replica's own account of how much it has fetched. */
  onProgress(text: string, detail: string | null): void;
}

/** @throws QuorateError TIMEOUT with the replica's last answer; REFUSED */
export async function readiness(options: Awaited): Promise<Ready> {
  const { waitMs } = options;
  const end = performance.now() + waitMs;
  let joining = await invited(options);
  let lookedAt = performance.now();
  for (;;) {
    const { view, member, at } = joining;
    const told = await askReady(options, at);
    if (typeof told !== "string") {
      const mine = told.replica === member.id && told.view === view.digest;
      if (mine && options.accepts(told.ready)) return told.ready;
    }
    const said = typeof told === "string" ? told : "its answer is for another view, or is not signed with its keys";
    if (performance.now() >= end) {
      const message = `replica ${member.id} is not ready: ${said}; check that it is running, read its log, and try again`;
      throw new QuorateError("TIMEOUT", message, { replica: member.id });
    }
    const detail = told === FETCHING ? ((await options.howFar?.(at)) ?? null) : null;
    options.onProgress(`waiting for replica ${member.id}: ${said}`, detail);
    await pause(Math.min(POLL_MS, Math.max(1, end - performance.now())));
    if (performance.now() - lookedAt < LOOK_EVERY_MS) continue;
    joining = await invited(options);
    lookedAt = performance.now();
  }
}

async function invited({ ask, look }: Awaited): Promise<Joining> {
  const joining = await look();
  const { view, invitation: body } = joining;
  if (body) await Promise.all(view.members.map((member) => ask(member, { path: "/invitation", body, ...LIMITS })));
  return joining;
}

/** A string is the reason why there is no READY. */
async function askReady({ ask }: Awaited, member: Member): Promise<ReadyAnswer | string> {
  const answer = await ask(member, { path: "/ready", ...LIMITS });
  if (answer.problem !== null) {
    return `it gives no answer at ${member.host} (${answer.problem}); its client port opens when it has fetched the state`;
  }
  if (answer.status === 404) return FETCHING;
  return parseReady(textOf(answer.body) ?? "") ?? `it answers something else (HTTP ${answer.status})`;
}
