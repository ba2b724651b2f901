/**
 * Executes batches as a replica does, and reports who changed what (protocol section 12, "Audit"). Writers come from
 * the store's stamps, as in receipts. At levels without stamps, they come from the batches.
 */

import { type Digest, latin1, ownCopyOf, sameBytes } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { decodeAddedGrant } from "../../protocol/governance/added-clients.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  decodeAdministrationResult,
  type SignedStatement,
  statementDigest,
} from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { decodeStoreCommand, encodeStoreResult, type StoreCommand } from "../../protocol/store/store-commands.ts";
import { statementOf } from "../../server/service/administration/administration.ts";
import type { ExecutionContext, ServiceState, StoredState } from "../../server/service/contract.ts";
import { Executor } from "../../server/service/executor.ts";
import { foundingOf } from "../../server/service/executor-options.ts";
import { KvService } from "../../server/service/kv-service.ts";
import type { OrderedReply } from "../../server/service/screening.ts";
import type { StoredChange, Version } from "../../server/service/store/contract.ts";

interface Placed {
  readonly instance: number;
  readonly timeMs: number;
  /** The position of its request in the batch. */
  readonly index: number;
}

export interface AuditedChange extends Placed {
  readonly type: "change";
  readonly key: string;
  readonly revision: number;
  /** Null if the key was deleted because its lease ended. */
  readonly writer: Digest | null;
  /** The writer's name at that moment. */
  readonly name: string | null;
  /** Whether the store records the writer and time of a change (its stamp) at this level. */
  readonly stamped: boolean;
  /** Null for a deletion. */
  readonly put: (Pick<Version, "createRevision" | "version" | "lease"> & { readonly value: Uint8Array }) | null;
}

/** A statement that has enough signatures and is executed for the first time. */
export interface AuditedStatement extends Placed {
  readonly type: "statement";
  readonly statement: SignedStatement;
  /** The client that sent the request; any client with the signatures can do so. */
  readonly sender: Digest;
  readonly refusal: string | null;
}

export type AuditedClient = Placed & { type: "add-client" | "revoke-client"; client: Digest; sender: Digest };

export type Audited = AuditedChange | AuditedStatement | AuditedClient;

const CLIENT_CHANGED = new Uint8Array(encodeStoreResult({ type: "clientChanged" }));

/** The state before the first batch of a replay. */
export interface Base {
  readonly revision: number;
  /** The agreed time of the last applied batch. */
  readonly timeMs: number;
  /** Upper bound on the time at which the revision was created. */
  readonly sinceMs: number;
  readonly keys: Iterable<readonly [key: string, version: Version]>;
}

export interface ReplayOptions {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly stored: StoredState;
  readonly applied: Position;
}

/** Tracks the client whose command is being executed. */
class ObservedService extends KvService {
  running: Digest | null = null;
  onClientChange: ((command: StoreCommand, sender: Digest) => void) | null = null;

  override execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    this.running = context.client;
    const result = super.execute(command, context);
    this.running = null;
    if (sameBytes(result, CLIENT_CHANGED)) this.onClientChange?.(decodeStoreCommand(command), context.client);
    return result;
  }
}

export class Replay {
  /** The caller loads the stored entries, and writes the groups. */
  readonly executor: Executor;
  readonly #options: ReplayOptions;
  #service: ObservedService | null = null;
  /** Null between batches. */
  #onChange: ((change: StoredChange) => void) | null = null;

  constructor(options: ReplayOptions) {
    const { crypto, cluster, stored, applied } = options;
    const service = (state: ServiceState, level?: () => number): KvService => {
      this.#service = new ObservedService(state, level);
      return this.#service;
    };
    this.#options = options;
    this.executor = new Executor({ crypto, ...foundingOf(cluster), stored, applied, service });
    this.executor.loader.listen({
      wants: () => this.#onChange !== null,
      changed: (change) => this.#onChange?.(change),
    });
  }

  /** Valid until the next batch. */
  base(): Base {
    const { revision, applied, history } = this.executor;
    const { timestampMs: timeMs } = applied;
    const sinceMs = revision === 0 ? 0 : (history?.timeOf?.(revision) ?? timeMs);
    return { revision, timeMs, sinceMs, keys: this.#service?.newestVersions() ?? [] };
  }

  /** Returns the events in execution order. @throws QuorateError LEVEL_UNKNOWN */
  execute(batch: Batch, digest: Digest): Audited[] {
    const { executor } = this;
    const { instance, timestampMs: timeMs, requests } = batch;
    const statements = this.#newStatements(requests);
    const placed = (): Placed => ({ instance, timeMs, index: executor.place?.index ?? 0 });
    const audited: Audited[] = [];
    (this.#service as ObservedService).onClientChange = (command, sender) => {
      const push = (type: AuditedClient["type"], client: Digest) => audited.push({ type, client, sender, ...placed() });
      if (command.type === "revokeClient") push("revoke-client", latin1(command.client));
      if (command.type !== "addClient") return;
      push("add-client", clientIdOf(this.#options.crypto, publicKeysFrom(decodeAddedGrant(command.grant).keys)));
    };
    this.#onChange = (change) => {
      const { key, revision, version } = change;
      const stamp = change.stamp?.() ?? null;
      const stamped = stamp !== null;
      // The writer is not always the running client: a key that outlives its lease is rewritten in its writer's name.
      const writer = stamp ? stamp.writer : (this.#service?.running ?? null);
      const name = writer === null ? null : executor.governed.names.get(writer);
      const put = version && putOf(version);
      audited.push({ type: "change", key, revision, writer, name, stamped, put, ...placed() });
    };
    const { replies } = executor.execute(batch, digest);
    this.#onChange = null;
    for (const [index, statement] of statements) {
      // A deferred statement is shown with the batch that executes it.
      if (replies[index]?.status === "BUSY") continue;
      const sender = (requests[index] as Request).client;
      const refusal = refusalIn(replies[index]);
      // The sort is stable, so an APPLY comes before its changes.
      audited.unshift({ type: "statement", instance, timeMs, index, statement, sender, refusal });
    }
    return statements.size === 0 ? audited : audited.sort((a, b) => a.index - b.index);
  }

  /** The batch's new statements by position. Skips replays and forgeries, which any client can send. */
  #newStatements(requests: readonly Request[]): Map<number, SignedStatement> {
    const { crypto, cluster } = this.#options;
    const statements = new Map<number, SignedStatement>();
    const seen = new Set<Digest>();
    for (const [index, request] of requests.entries()) {
      const statement = statementOf(request);
      if (statement === null || statement.type === "list") continue;
      const digest = statementDigest(crypto, cluster.id, statement);
      if (
        seen.has(digest) ||
        this.executor.screening.lookup(request) !== null ||
        !this.executor.screening.proven(request)
      )
        continue;
      seen.add(digest);
      statements.set(index, statement);
    }
    return statements;
  }
}

function putOf(found: Version): AuditedChange["put"] {
  const { createRevision, version, lease } = found;
  return { createRevision, version, lease, value: ownCopyOf(found.value()) };
}

function refusalIn(reply: OrderedReply | undefined): string | null {
  if (reply?.status !== "OK" || !reply.result) return "it is for another cluster";
  const result = decodeAdministrationResult(reply.result);
  if (result.type === "overtaken") return "a later statement has superseded it";
  return result.type === "refused" ? result.message : null;
}
