/** Opens the session over which administrators' statements and proposals are sent. */

import { systemClock } from "../../client/base/clock.ts";
import type { Clock, Transport } from "../../client/base/ports.ts";
import type { ViewStore } from "../../client/connections/view-follower.ts";
import type { SessionNumbers } from "../../client/requests/session-opening.ts";
import { followToNewest } from "../../client/session/newest-view.ts";
import { openSession, TIMEOUT_MS } from "../../client/session/open-session.ts";
import type { Session } from "../../client/session/session.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { View } from "../../protocol/ordering/view.ts";

export interface AdminSessionOptions {
  readonly cluster: ClusterFile;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock?: Clock | undefined;
  readonly timeoutMs?: number | undefined;
  readonly connectTimeoutMs?: number | undefined;
  readonly sessionNumbers?: SessionNumbers | undefined;
  readonly views?: ViewStore | undefined;
}

export interface AdminSession {
  readonly session: Session;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

interface ViewChecks {
  /** If this returns true for the locally known view, the current view is not fetched. */
  readonly suffices?: (view: View) => boolean;
  /** Throws unless the keys may sign. Also called after a refused connection, for a clearer error. */
  readonly requireKeys?: (view: View, cause?: unknown) => void;
}

/**
 * Connects, and follows the chain to the current view.
 * @throws QuorateError CONFIG_INVALID, and the errors of `connect`
 */
export async function openAdminSession(
  options: AdminSessionOptions,
  identity: Identity,
  { suffices, requireKeys }: ViewChecks = {},
): Promise<AdminSession> {
  const { clock = systemClock(), timeoutMs = TIMEOUT_MS } = options;
  const session = await openSession({ ...options, clock, identity, administers: true });
  try {
    await session.ready({ timeoutMs: options.connectTimeoutMs ?? timeoutMs });
    if (!suffices?.(session.chain.newest)) await followToNewest(session, timeoutMs);
    requireKeys?.(session.chain.newest);
    return { session, clock, timeoutMs };
  } catch (error) {
    await session.close();
    if (hasCode(error, "REFUSED")) requireKeys?.(session.chain.newest, error);
    throw error;
  }
}
