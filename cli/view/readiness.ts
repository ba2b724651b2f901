/**
 * Lets a joining replica fetch the state, and waits for its READY (protocol section 7). The administrators' invitation
 * goes to every member repeatedly, because a member may be down, or may restart and forget it. Guarantees:
 * - A READY counts only if the cluster would accept the change with it.
 * - The wait ends if the change has become impossible.
 * - Apart from the READY, nothing that the replica sends is trusted.
 */

import { setTimeout as pause } from "node:timers/promises";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { parseReady, type ReadyAnswer } from "../../protocol/config/member-file.ts";
import type { Ready } from "../../protocol/membership/reconfiguration.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import { adminGet, adminUrl, bodyOf } from "../cluster/admin-port.ts";
import { parseStatus, type ReplicaStatus } from "../cluster/replica-status.ts";
import { recoveryText } from "../cluster/status-text.ts";
import type { Network } from "../terminal/io.ts";

const POLL_MS = 500;
const LOOK_EVERY_MS = 5_000;
const REQUEST_MS_MAX = 2_000;
const ANSWER_BYTES_MAX = 64 * 1024;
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

export interface Awaited {
  readonly network: Network;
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
  const { network, waitMs } = options;
  const end = performance.now() + waitMs;
  let joining = await invited(options);
  let lookedAt = performance.now();
  for (;;) {
    const { view, member, at } = joining;
    const told = await askReady(network, at);
    if (typeof told !== "string") {
      const mine = told.replica === member.id && told.view === view.digest;
      if (mine && options.accepts(told.ready)) return told.ready;
    }
    const said = typeof told === "string" ? told : "its answer is for another view, or is not signed with its keys";
    if (performance.now() >= end) {
      const message = `replica ${member.id} is not ready: ${said}; check that it is running, read its log, and try again`;
      throw new QuorateError("TIMEOUT", message, { replica: member.id });
    }
    const detail = told === FETCHING ? await howFar(network, at) : null;
    options.onProgress(`waiting for replica ${member.id}: ${said}`, detail);
    await pause(Math.min(POLL_MS, Math.max(1, end - performance.now())));
    if (performance.now() - lookedAt < LOOK_EVERY_MS) continue;
    joining = await invited(options);
    lookedAt = performance.now();
  }
}

async function invited({ network: { fetch }, look }: Awaited): Promise<Joining> {
  const joining = await look();
  const { view, invitation: body } = joining;
  if (body === null) return joining;
  const post = async (member: Member): Promise<void> => {
    const signal = AbortSignal.timeout(REQUEST_MS_MAX);
    const headers = { "content-type": "application/octet-stream" };
    const response = await fetch(adminUrl(member, "/invitation"), { method: "POST", body, headers, signal });
    await response.body?.cancel();
  };
  await Promise.allSettled(view.members.map(post));
  return joining;
}

/** A string is the reason why there is no answer. */
async function askReady(network: Network, member: Member): Promise<ReadyAnswer | string> {
  const got = await textAt(network, member, "/ready");
  if (!got) return `there is no answer from ${hostPort(member.host, member.adminPort)}`;
  if (got.status === 404) return FETCHING;
  return parseReady(got.text) ?? `it answers something else (HTTP ${got.status})`;
}

async function howFar(network: Network, member: Member): Promise<string | null> {
  const recovery = (await statusAt(network, member))?.recovery;
  return recovery ? recoveryText(recovery) : null;
}

export async function statusAt(
  { fetch, asker = null }: Network,
  member: Member,
  timeoutMs = REQUEST_MS_MAX,
): Promise<ReplicaStatus | null> {
  const answer = await adminGet(member, "/status", { asker, fetch, timeoutMs, bytesMax: ANSWER_BYTES_MAX });
  return answer.problem === null ? parseStatus(Buffer.from(answer.bytes).toString("utf8")) : null;
}

/** Null if there is no answer; the text is empty if it is too long. */
async function textAt(
  { fetch }: Network,
  member: Member,
  path: string,
): Promise<{ status: number; text: string } | null> {
  try {
    const signal = AbortSignal.timeout(REQUEST_MS_MAX);
    const response = await fetch(adminUrl(member, path), { signal, redirect: "error" });
    const body = await bodyOf(response, ANSWER_BYTES_MAX);
    return { status: response.status, text: body?.toString("utf8") ?? "" };
  } catch {
    return null;
  }
}
