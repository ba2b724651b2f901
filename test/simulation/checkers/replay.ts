/**
 * The decided log, executed once more by the production executor (server/service) as the cluster decides it, and what
 * came out: which request was executed where, each mutation of the store by its revision, each reply. Checkers of
 * effects listen here. A spy between executor and service sees every command that really runs, whatever the client
 * table says.
 */

import { type Digest, EMPTY, latin1 } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { decodeStoreCommand, decodeStoreResult, type StoreResult } from "../../../protocol/store/store-commands.ts";
import type { ExecutionContext, Resource, Service, ServiceState } from "../../../server/service/contract.ts";
import { type BatchOutcome, Executor } from "../../../server/service/executor.ts";
import type { ExecutorOptions, Founding } from "../../../server/service/executor-options.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import type { StoredChange, Version } from "../../../server/service/store/contract.ts";
import { LEVEL_5, LEVEL_6 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import { coreView } from "../core-replica.ts";

/** Groups are taken this often, so that what the executor remembers for the disk stays small. */
const INSTANCES_PER_GROUP = 64;

/** A service whose every mutation raises a revision, as the key-value store's does. */
export interface RevisedService extends Service {
  readonly revision: number;
  grows(command: Uint8Array, resource?: Resource): boolean;
}

export interface ReplayOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  /** h(0). */
  readonly genesis: Digest;
  readonly maxClients: number;
  /** Default: everybody may do everything, nobody administers. */
  readonly founding?: Pick<Founding, "clients" | "view">;
  readonly limits?: ExecutorOptions["limits"];
  readonly service?: (state: ServiceState, level: () => number) => RevisedService;
  /** The newest level that is executed. Default: that of this release. */
  readonly levelNewest?: number | undefined;
  /** Counts what happened in a run, for its report. */
  readonly count?: (what: string) => void;
}

export interface DecidedInstance {
  readonly instance: number;
  readonly digest: Digest;
  readonly timestampMs?: number;
  readonly requests: readonly Request[];
  readonly upgrade?: number | undefined;
  readonly outlined?: boolean | undefined;
  readonly attaches?: boolean | undefined;
  readonly elapsedMs?: number | undefined;
}

/** One command that the service ran. */
export interface ExecutedCommand {
  readonly instance: number;
  readonly client: Digest;
  readonly command: Uint8Array;
  readonly result: Uint8Array;
  /** The store revision after it. */
  readonly revision: number;
}

/** A key as a command, or the end of a lease, left it. */
export interface ExecutedChange extends Pick<StoredChange, "stamp"> {
  readonly key: string;
  readonly revision: number;
  /** Null: it is gone. */
  readonly version: Version | null;
  /** What changed it, or null for the end of a lease. */
  readonly by: ExecutedCommand | null;
}

export interface ReplayedBatch {
  readonly instance: number;
  readonly timestampMs: number;
  readonly elapsedMs?: number | undefined;
  /** The level at which it was executed. */
  readonly level?: number;
  /** What the service ran, in order. */
  readonly commands: readonly ExecutedCommand[];
}

export interface ReplayedRequest {
  readonly reply: OrderedReply;
  /** The instance in which it was judged. */
  readonly instance: number;
  /** The commands of it that the service ran; none when the client table answered. */
  readonly commands: readonly ExecutedCommand[];
}

export interface ExecutedBatch {
  readonly replies: readonly OrderedReply[];
  /** The level at which it was executed. */
  readonly level: number;
  /** As the batch left it. */
  readonly executor: Executor;
}

export interface ReplayListener {
  /** Before a command runs, and before and after the end of each batch: the state is the one at `service.revision`. */
  before?(service: RevisedService): void;
  /** A command ran, and these are its changes. Each of them is told once more by `changed`. */
  ran?(executed: ExecutedCommand, changes: readonly ExecutedChange[]): void;
  /** One change after the other. Those of one transaction have the same revision. */
  changed?(change: ExecutedChange): void;
  /** From level 7 on: these clients were revoked after so many commands of the batch. */
  revoked?(clients: ReadonlySet<Digest>, commands: number): void;
  /** After all requests of a batch, and everything that the service did at its end. */
  batchEnded?(batch: ReplayedBatch): void;
  /** For the statements of a batch. */
  administered?(batch: ExecutedBatch): void;
  replayed?(request: ReplayedRequest): void;
}

export class Replay {
  readonly #executor: Executor;
  readonly #stored = new Map<string, Uint8Array>();
  readonly #listeners: ReplayListener[] = [];
  /** Decided instances beyond the next one. */
  readonly #waiting = new Map<number, DecidedInstance>();
  /** What ran in the current batch, by the command's own bytes in its request. */
  #ran = new Map<Uint8Array, ExecutedCommand>();
  readonly #service: RevisedService;
  /** All changes up to this revision were told. */
  #told = 0;
  readonly #count: ReplayOptions["count"];

  constructor(options: ReplayOptions) {
    const { crypto, cluster, genesis, maxClients, limits = {}, levelNewest } = options;
    const { founding = { clients: "open", view: coreView(4) } } = options;
    const create = options.service ?? ((state: ServiceState, level: () => number) => new KvService(state, level));
    this.#count = options.count;
    let inner: RevisedService | undefined;
    this.#executor = new Executor({
      crypto,
      cluster,
      ...founding,
      maxClients,
      limits,
      stored: this.#stored,
      applied: { instance: 0, digest: genesis, timestampMs: 0 },
      ...(levelNewest === undefined ? {} : { levelNewest }),
      service: (state, level) => {
        inner = create(state, level);
        return this.#spyOn(inner);
      },
    });
    if (inner === undefined) throw new Error("the executor created no service");
    this.#service = inner;
  }

  listen(listener: ReplayListener): void {
    this.#listeners.push(listener);
  }

  /** The last replayed instance. */
  get instance(): number {
    return this.#executor.applied.instance;
  }

  /** The service as the log leaves it. */
  get service(): RevisedService {
    return this.#service;
  }

  /** The same instance may come from every replica: it is replayed once, in order. */
  decided(event: DecidedInstance): void {
    if (event.instance <= this.instance) return;
    this.#waiting.set(event.instance, event);
    for (;;) {
      const next = this.#waiting.get(this.instance + 1);
      if (!next) return;
      this.#waiting.delete(next.instance);
      this.#execute(next);
    }
  }

  #execute(event: DecidedInstance): void {
    const { instance, digest, requests, timestampMs, elapsedMs, upgrade, attaches } = event;
    if (event.outlined && this.#executor.level < LEVEL_5) {
      throw new Violation("agreement", `the batch of instance ${instance} begins with QBT3 below level 5`);
    }
    if (attaches && this.#executor.level < LEVEL_6) {
      throw new Violation("agreement", `the batch of instance ${instance} begins with QBT5 below level 6`);
    }
    if (timestampMs === undefined) throw new Error("a decided instance without its batch's time cannot be replayed");
    this.#ran = new Map();
    const { level } = this.#executor;
    const outcome = this.#executor.execute({ instance, timestampMs, elapsedMs, requests, upgrade, attaches }, digest);
    const replies = this.#answered(outcome);
    this.#tellChanges(null);
    for (const listener of this.#listeners) {
      listener.before?.(this.#service);
      listener.batchEnded?.({ instance, timestampMs, elapsedMs, level, commands: [...this.#ran.values()] });
    }
    for (const listener of this.#listeners) listener.administered?.({ replies, level, executor: this.#executor });
    for (const reply of replies) {
      const ran = reply.request.commands.map((command) => this.#ran.get(command));
      const commands = ran.filter((executed) => executed !== undefined);
      for (const listener of this.#listeners) listener.replayed?.({ reply, instance, commands });
    }
    if (instance % INSTANCES_PER_GROUP === 0) this.#writeGroup();
  }

  /** A deferred request counts as not ordered. Its client gets no reply, and the checkers are not told of it. */
  #answered({ replies, deferred }: BatchOutcome): OrderedReply[] {
    const answered = replies.filter(({ status }) => status !== "BUSY");
    for (const reply of replies) {
      if (reply.status !== "BUSY") continue;
      const { kind, commands, digest } = reply.request;
      // A batch may hold a request twice.
      const isAnswered = answered.some(({ request }) => request.digest === digest);
      const hasRun = !isAnswered && commands.some((command) => this.#ran.has(command));
      if (reply === replies[0] || kind === "resolve" || hasRun || !deferred?.has(digest))
        throw new Violation("exactly-once", `instance ${this.instance} defers a request of kind ${kind} wrongly`);
      this.#count?.(`deferred: ${kind === "administer" ? "statements" : "requests"}`);
    }
    return answered;
  }

  #spyOn(inner: RevisedService): RevisedService {
    const bounds = inner.requestBounds;
    // Level 12 counts every call of the store during a batch. No replica reads then, but listeners do.
    let listenersWork = 0;
    const work = (): number | null => {
      const counted = bounds?.work() ?? null;
      return counted === null ? null : counted - listenersWork;
    };
    return {
      load: (key, value) => inner.load(key, value),
      loadNamed: (name, value) => inner.loadNamed?.(name, value),
      retain: (retention) => inner.retain?.(retention),
      beginBatch: (batch) => {
        listenersWork = 0;
        inner.beginBatch?.(batch);
      },
      endBatch: () => {
        // Leases that end here raise the revision, so nobody would see the state that the last command left.
        for (const listener of this.#listeners) listener.before?.(inner);
        inner.endBatch?.();
      },
      query: (command) => inner.query(command),
      grows: (command, resource) => inner.grows(command, resource),
      onClientsRevoked: (clients) => {
        for (const listener of this.#listeners) listener.revoked?.(clients, this.#ran.size);
        inner.onClientsRevoked?.(clients);
      },
      ...(inner.joinParties ? { joinParties: inner.joinParties.bind(inner) } : {}),
      ...(bounds ? { requestBounds: { ...bounds, work } } : {}),
      ...(inner.accessRules ? { accessRules: inner.accessRules } : {}),
      get revision(): number {
        return inner.revision;
      },
      get executionCost() {
        return inner.executionCost;
      },
      get history() {
        return inner.history;
      },
      execute: (command: Uint8Array, context: ExecutionContext): Uint8Array => {
        const workBefore = bounds?.work() ?? 0;
        for (const listener of this.#listeners) listener.before?.(inner);
        listenersWork += (bounds?.work() ?? 0) - workBefore;
        const result = inner.execute(command, context);
        const { instance, client } = context;
        const executed = { instance, client, command, result, revision: inner.revision };
        this.#ran.set(command, executed);
        this.#tellChanges(executed);
        return result;
      },
    };
  }

  /** Tells what happened since the last time. Without a command, it was the end of a batch. */
  #tellChanges(by: ExecutedCommand | null): void {
    const changes = this.#changesSince(by);
    this.#told = this.#service.revision;
    for (const listener of this.#listeners) {
      if (by) listener.ran?.(by, changes);
      for (const change of changes) listener.changed?.(change);
    }
  }

  /** Below level 2 there is no history, and each command changes one key. */
  #changesSince(by: ExecutedCommand | null): ExecutedChange[] {
    const { history, revision } = this.#service;
    if (revision === this.#told) return [];
    if (history) return Array.from(history.changes(this.#told), (change) => ({ ...change, by }));
    return by ? [changeBy(by)] : [];
  }

  #writeGroup(): void {
    const group = this.#executor.takeGroup();
    for (const [key, value] of group?.changes ?? []) {
      if (value) this.#stored.set(key, value);
      else this.#stored.delete(key);
    }
    if (group) this.#executor.groupDurable();
  }
}

/** What a command below level 2 has changed. */
function changeBy(by: ExecutedCommand): ExecutedChange {
  const command = decodeStoreCommand(by.command);
  const result = decodeStoreResult(by.result);
  const { revision } = by;
  const key = "key" in command ? latin1(command.key) : "";
  if (result.type !== "written" || !("value" in command)) return { key, revision, version: null, by };
  const value = command.value ?? EMPTY;
  return { key, revision, version: { ...result, lease: "", value: () => value }, by };
}

/** The revision of the mutation that a result stands for, or null when the command changed nothing. */
export function mutationOf(result: Uint8Array): number | null {
  const decoded: StoreResult = decodeStoreResult(result);
  switch (decoded.type) {
    case "written":
    case "incremented":
      return decoded.modRevision;
    case "appended":
    case "deleted":
      return decoded.revision;
    case "deletedRange":
    case "leaseRevoked":
      return decoded.deleted > 0 ? decoded.revision : null;
    case "txn":
      return decoded.results.some((inner) => mutationOf(inner) !== null) ? decoded.revision : null;
    default:
      return null;
  }
}
