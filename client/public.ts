/** The exports that both entry points share: the platform-independent part of the public API. */
/// <reference lib="esnext.disposable" preserve="true" />
export type { ClusterFile } from "../protocol/cluster.ts";
export type { Result } from "../protocol/commands.ts";
export type { Identity } from "../protocol/identity.ts";
export type { StoreResult } from "../protocol/store-commands.ts";
export type { Member, View } from "../protocol/view.ts";
export { bytes, type Codec, json, type StandardSchema, utf8 } from "./codecs.ts";
export type { ConnectionFault } from "./connection.ts";
export { ConflictError, type ErrorCode, QuorateError, type RequestId, UnknownOutcomeError } from "./errors.ts";
export { identityFromKeyFile } from "./key-text.ts";
export { Kv } from "./kv.ts";
export type { KvDefaults } from "./kv-parts.ts";
export type * from "./kv-types.ts";
export { Lease } from "./leases.ts";
export { Leadership, Lock, type LockOptions } from "./lock.ts";
export type { ConnectionOptions, ServiceConnectionOptions } from "./open.ts";
export { type Comparable, compare, type Operations, op } from "./operations.ts";
export type { Channel, ChannelClosed, ChannelEvents, Clock, Scheduled, Transport } from "./ports.ts";
export type { QuorumListener } from "./quorum-news.ts";
export type { ReplicaReply } from "./replica-reply.ts";
export type { ReplicaState } from "./replicas.ts";
export {
  type Invocation,
  type InvokeOptions,
  type OrderedInvocation,
  type OrderedOptions,
  type ServiceOutcome,
  ServiceProxy,
  type UnorderedOptions,
} from "./service-proxy.ts";
export { SessionNumbers } from "./session-numbers.ts";
export type * from "./store-types.ts";
export { Txn } from "./transaction.ts";
export type * from "./txn-types.ts";
export type { Updated } from "./update.ts";
export type { ViewStore } from "./view-follower.ts";
export type * from "./watching/types.ts";
