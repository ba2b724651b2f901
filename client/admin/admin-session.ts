/** Opens the session over which administrators' statements and proposals are sent. */
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type ClusterFile, clusterFileSchema, clusterOf, firstIssue } from "../../protocol/membership/cluster.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { systemClock } from "../base/clock.ts";
import type { Clock, Transport } from "../base/ports.ts";
import { storedViews, type ViewStore } from "../connections/view-follower.ts";
import { SessionNumbers } from "../requests/session-opening.ts";
import { followToNewest } from "../session/newest-view.ts";
import { Session } from "../session/session.ts";
import { notAdministrators } from "./statements.ts";

const TIMEOUT_MS = 5_000;
const processNumbers = new SessionNumbers();

export interface AdminSessionOptions {
  readonly cluster: ClusterFile;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock?: Clock | undefined;
  readonly timeoutMs?: number | undefined;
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

/** Connects, and follows the chain to the current view. @throws QuorateError CONFIG_INVALID, and the errors of `connect` */
export async function openAdminSession(
  options: AdminSessionOptions,
  identity: Identity | undefined,
  { suffices, requireKeys }: ViewChecks = {},
): Promise<AdminSession> {
  const { crypto, transport, views: store = null, clock = systemClock(), timeoutMs = TIMEOUT_MS } = options;
  const parsed = clusterFileSchema.safeParse(options.cluster);
  if (!parsed.success) throw new QuorateError("CONFIG_INVALID", `the cluster file: ${firstIssue(parsed.error)}`);
  const cluster = clusterOf(crypto, parsed.data);
  if (!identity) throw notAdministrators(cluster.view, []);
  const known = await storedViews(crypto, cluster.view, store);
  const ports = { crypto, transport, clock, store, numbers: options.sessionNumbers ?? processNumbers };
  const session = await Session.open({
    ...ports,
    ...known,
    cluster,
    identity,
    signed: cluster.signedRequests,
    administers: true,
  });
  try {
    await session.ready({ timeoutMs });
    if (!suffices?.(session.chain.newest)) await followToNewest(session, timeoutMs);
    requireKeys?.(session.chain.newest);
    return { session, clock, timeoutMs };
  } catch (error) {
    await session.close();
    if (error instanceof QuorateError && error.code === "REFUSED") requireKeys?.(session.chain.newest, error);
    throw error;
  }
}
