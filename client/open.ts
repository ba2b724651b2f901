/** Opens a connection with a given transport and clock, for Node, browsers and simulators. */

import { QuorateError } from "../protocol/base/errors.ts";
import type { Crypto } from "../protocol/crypto/contract.ts";
import type { Identity } from "../protocol/crypto/identity.ts";
import type { ClusterFile } from "../protocol/membership/cluster.ts";
import { systemClock } from "./base/clock.ts";
import { type Codec, utf8 } from "./base/codecs.ts";
import type { Fields } from "./base/entrance.ts";
import { CODEC, CONSISTENCY, DURATION, FLAG, FUNCTION, OBJECT } from "./base/kinds.ts";
import type { Consistency } from "./base/kv-types.ts";
import type { Clock, Transport } from "./base/ports.ts";
import type { TraceChannel } from "./base/tracing.ts";
import type { ViewStore } from "./connections/view-follower.ts";
import { Kv } from "./kv/kv.ts";
import { type KvParts, partsOf } from "./kv/kv-parts.ts";
import type { SessionNumbers } from "./requests/session-opening.ts";
import type { WrongAnswer } from "./requests/wrong-answers.ts";
import { openSession, TIMEOUT_MS } from "./session/open-session.ts";
import { ServiceProxy } from "./session/service-proxy.ts";

/** Options of `connectService()` that do not depend on the platform. */
export interface ServiceConnectionOptions {
  /**
   * Milliseconds to wait for a quorum, when connecting and in each call; 5,000 by default. Time that the cluster spends
   * answering earlier calls does not count, so a large burst does not time out. It also pauses while large values are
   * moving over a slow link. A call's own `timeoutMs` is exact.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Milliseconds to wait for a quorum when connecting; `timeoutMs` by default. Raise it, up to `Infinity`, for an
   * application that may start before its cluster. A missing file, a refused key or a wrong cluster still fails at
   * once.
   */
  readonly connectTimeoutMs?: number | undefined;
  /** Sign every request (Ed25519). By default the client signs only if the cluster requires signatures. */
  readonly signed?: boolean | undefined;
  /**
   * The default `Consistency` of reads; "linearizable" unless given. With "local", one replica is enough to connect.
   */
  readonly consistency?: Consistency | undefined;
  /**
   * Stores the chain of views that this client has verified. Without it, each new connection follows all views again,
   * from the one in the cluster file.
   */
  readonly views?: ViewStore | undefined;
  /**
   * Called for each answer that proves a replica faulty, even if it arrives just after the quorum. The call itself gets
   * the quorum's result. Errors of the listener are ignored. Never called in crash mode.
   */
  readonly onWrongAnswer?: ((answer: WrongAnswer) => void) | undefined;
  /** Aborts the attempt to connect. */
  readonly signal?: AbortSignal | undefined;
  /** @internal Replaces the WebSocket transport. */
  readonly transport?: Transport | undefined;
  /** @internal Replaces the source of time and randomness. */
  readonly clock?: Clock | undefined;
  /** @internal Numbers each new session, higher than all earlier ones of this client. */
  readonly sessionNumbers?: SessionNumbers | undefined;
}

/** Options of `connect()` that do not depend on the platform. */
export interface ConnectionOptions<T> extends ServiceConnectionOptions {
  /** Converts values to bytes and back; `utf8` by default. See `Kv.withCodec`. */
  readonly codec?: Codec<T> | undefined;
  /** Order every read like a write. False by default. */
  readonly orderedReads?: boolean | undefined;
}

export const SERVICE_OPTIONS: Fields<ServiceConnectionOptions> = {
  connectTimeoutMs: DURATION,
  signed: FLAG,
  consistency: CONSISTENCY,
  views: OBJECT,
  onWrongAnswer: FUNCTION,
  transport: OBJECT,
  clock: OBJECT,
  sessionNumbers: OBJECT,
};
export const KV_OPTIONS: Fields<ConnectionOptions<unknown>> = { ...SERVICE_OPTIONS, codec: CODEC, orderedReads: FLAG };

export interface Ends {
  readonly cluster: ClusterFile;
  readonly identity: Identity;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly keyFile?: KvParts<unknown>["keyFile"];
  readonly trace?: TraceChannel;
  readonly isStore?: boolean;
}

/**
 * @throws QuorateError CONFIG_INVALID, KEY_FILE_INVALID, INVALID_ARGUMENT, and the errors of `Replicas.whenQuorumReady`
 */
export async function openService(options: ServiceConnectionOptions & Ends): Promise<ServiceProxy> {
  const { timeoutMs = TIMEOUT_MS, signal, consistency = "linearizable" } = options;
  const { clock = systemClock(), connectTimeoutMs = timeoutMs } = options;
  if (timeoutMs <= 0) throw new QuorateError("INVALID_ARGUMENT", "timeoutMs must be greater than 0");
  const session = await openSession({ ...options, clock });
  try {
    await session.ready({ timeoutMs: connectTimeoutMs, signal, ...(consistency === "local" ? { need: 1 } : {}) });
  } catch (error) {
    await session.close();
    throw error;
  }
  return new ServiceProxy(session, { timeoutMs, consistency });
}

/** @throws QuorateError: the errors of `openService` */
export async function open<T>(options: ConnectionOptions<T> & Ends): Promise<Kv<T>> {
  const { orderedReads = false, consistency = "linearizable" } = options;
  if (orderedReads && consistency === "local") {
    throw new QuorateError("INVALID_ARGUMENT", "reads can be either local or ordered, not both");
  }
  const codec = options.codec ?? (utf8 as Codec<unknown> as Codec<T>);
  const clock = options.clock ?? systemClock();
  const parts = partsOf(await openService({ ...options, clock, isStore: true }), codec, {
    clock,
    orderedReads,
    consistency,
    trace: options.trace,
  });
  return new Kv({ keyFile: options.keyFile, ...parts });
}
