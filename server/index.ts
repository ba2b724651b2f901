/**
 * Runs replicas of your own service. docs/guides/own-service.md explains how to write one, and the rules that it must
 * follow.
 * @example
 * ```ts
 * import { type Service, type ServiceState, serve } from "quorate/server";
 *
 * // Keeps the last command, and answers queries with it.
 * class Board implements Service {
 *   readonly #state: ServiceState;
 *
 *   constructor(state: ServiceState) {
 *     this.#state = state;
 *   }
 *
 *   load(): void {}
 *
 *   execute(command: Uint8Array): Uint8Array {
 *     this.#state.set("last", command);
 *     return command;
 *   }
 *
 *   query(): Uint8Array {
 *     return this.#state.get("last") ?? new Uint8Array(0);
 *   }
 * }
 *
 * process.exit(await serve({ config: ".kv/replica-0/node.yaml", service: (state) => new Board(state) }));
 * ```
 */
export { bytesOf, type Digest, hex, latin1, textOf, utf8 } from "../protocol/base/bytes.ts";
export { type ErrorCode, Malformed, QuorateError } from "../protocol/base/errors.ts";
export type { ReplyStatus } from "../protocol/gateway/client-frames.ts";
export type { Alarm, PeerStatus, ReplicaStatus } from "../protocol/status.ts";
export { EVERY_KEY, type KeyRange, rangeOfKey } from "../protocol/store/key-ranges.ts";
export type { Stamp } from "../protocol/store/stamp.ts";
export { loadServerConfig, type ServerConfig } from "./config.ts";
export { Replica, type ReplicaOptions, serve } from "./library.ts";
export type { DriverLogger } from "./ports/logger.ts";
export type { Replier, ReplyToSend, RequestToVerify, RequestVerifier } from "./requests/request-hooks.ts";
export type {
  Access,
  AccessRules,
  ExecutionContext,
  OrderedBatch,
  OrderedRequest,
  Resource,
  Service,
  ServiceFactory,
  ServiceHooks,
  ServiceState,
} from "./service/contract.ts";
export { KvService, kvService } from "./service/kv-service.ts";
export { type SnapshottedService, snapshotted } from "./service/snapshotted.ts";
export type { ChangeListener, StoredChange, StoreHistory, Version } from "./service/store/contract.ts";
export type { ServiceSpaceUse, StoreExtension } from "./service/store-extension.ts";
