/**
 * Passes a request's commands to the service. Checks rights, bounds replies and meters work for every command (protocol
 * sections 2 and 8).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import {
  BYTES_PER_COST,
  COMMAND_COST,
  FRAME_BYTES_MAX,
  REQUEST_RESULTS_BYTES_MAX,
} from "../../protocol/base/limits.ts";
import { countCommands, uncountedCommands } from "../../protocol/ordering/command-count.ts";
import { ALL_RIGHTS, type Rights } from "../../protocol/ordering/grants.ts";
import { DATED_READ, type Request } from "../../protocol/ordering/request.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import type { JointService } from "./administration/joint-writes.ts";
import type { Charges } from "./charges.ts";
import type { CommandCounter, Resource, Service } from "./contract.ts";
import { type FoundWork, WorkFinder } from "./found-work.ts";
import { type Grants, mayDoAll, missingRight, permits } from "./rights/grants.ts";
import type { ReplicatedState } from "./state.ts";
import type { ChangedBy } from "./store-extension.ts";

/**
 * An unordered request that reaches this cost before its last command must be ordered, so that it cannot block the
 * event loop.
 */
const QUERY_COST_MAX = REQUEST_RESULTS_BYTES_MAX / BYTES_PER_COST;

/** Space reserved for each result that is returned even when the reply is full, and for the reply's other fields. */
const SMALL_RESULT_BYTES = 192;
const REPLY_FIELDS_BYTES = 128 * 1024;

function replyBytesLeft(usedBytes: number, commandsLeft: number): number {
  return FRAME_BYTES_MAX - REPLY_FIELDS_BYTES - usedBytes - SMALL_RESULT_BYTES * commandsLeft;
}

/**
 * Forbidden writes up to this size are still ordered: that makes the refusal final, and costs no more than cancelling
 * the request.
 */
const FORBIDDEN_BYTES_MAX = 1_024;
/** The rate at which a client's forbidden commands may add to the log: 20 kB/s. */
const FORBIDDEN_BYTES_PER_MS = 20;
/** Log bytes per request, excluding its commands. */
const REQUEST_OVERHEAD_BYTES = 128;

/** All commands of a batch share one object, so a service must not keep it. */
export interface Context {
  readonly instance: number;
  readonly timestampMs: number;
  client: Digest;
  allRights: boolean;
  readPrefixes?: readonly string[];
  replyFull: boolean;
  replyBytesLeft: number;
}

interface Parts {
  readonly service: Service;
  readonly counter: CommandCounter | undefined;
  readonly state: ReplicatedState;
  readonly charges: Charges;
  readonly level: () => number;
  readonly record: { readonly next: number };
  readonly grants: Pick<Grants, "parentOf">;
}

export class CommandRunner {
  readonly #service: Service;
  readonly #state: ReplicatedState;
  readonly #charges: Charges;
  readonly #level: () => number;
  readonly #record: Parts["record"];
  readonly #grants: Parts["grants"];
  #queryCost = 0;
  readonly #finder: WorkFinder;

  constructor({ service, counter, state, charges, level, record, grants }: Parts) {
    this.#record = record;
    this.#grants = grants;
    this.#service = service;
    this.#state = state;
    this.#charges = charges;
    this.#level = level;
    this.#finder = new WorkFinder(service, counter, level);
  }

  get queryCost(): number {
    return this.#queryCost;
  }

  /** Call after the service's `beginBatch`. */
  beginBatch(): void {
    this.#finder.beginBatch();
  }

  /** The service for a joint write, which has no request. */
  get jointService(): JointService {
    return { history: this.#service.history, execute: (command, context) => this.#finder.execute(command, context) };
  }

  /** The work since the last call, which includes joint writes. The result is valid until the next call. */
  takeWork(): FoundWork {
    return this.#finder.take();
  }

  /** See `Executor.query`. `instance` is the last executed one. */
  query(request: Request, rights: Rights | null, instance: number): Uint8Array | null {
    this.#queryCost = COMMAND_COST * uncountedCommands(request.commands);
    // Declining needs no level, because the client then sends smaller requests, or has them ordered.
    if (rights === null || this.#countDecodable(request) < request.commands.length) return null;
    const results = new Array<Uint8Array>(request.commands.length);
    let done = 0;
    let bytes = 0;
    let changedBy: ChangedBy | undefined;
    for (const command of request.commands) {
      if (bytes >= REQUEST_RESULTS_BYTES_MAX || this.#queryCost >= QUERY_COST_MAX) return this.#discard(bytes);
      this.#state.accessCost = 0;
      const refusal = this.#refusalFor(rights, command, request.client);
      const result = refusal ?? this.#state.reading(() => this.#service.query(command));
      if (refusal === null)
        this.#queryCost += Math.max(this.#service.queryCost ?? 0, this.#unpaidAccess(command, result));
      if (result === null) return this.#discard(bytes);
      if (done > 0 && result.length > replyBytesLeft(bytes, 1)) return this.#discard(bytes + result.length);
      bytes += result.length;
      results[done++] = result;
      if (changedBy !== "clients")
        changedBy = (refusal ? this.#rightsChangedBy(request.client) : this.#service.queryChangedBy) ?? changedBy;
    }
    if (changedBy && request.ackedBelow === DATED_READ && this.#level() >= SINCE.datedReads)
      results.push(this.#date(changedBy, instance));
    return encodeResults(results);
  }

  /** A party can change the rights of the clients that it has added. */
  #rightsChangedBy(client: Digest): ChangedBy {
    return this.#grants.parentOf(client) === null ? "statements" : "clients";
  }

  /**
   * Differs before and after a change, even one that was reverted (protocol section 3, "Dated reads"). With the
   * instance, answers also differ after every write, so it is left out where that is safe.
   */
  #date(changedBy: ChangedBy, instance: number): Uint8Array {
    return new Writer(16)
      .u53(this.#record.next)
      .u53(changedBy === "clients" ? instance : 0)
      .finish();
  }

  #discard(resultBytes: number): null {
    this.#queryCost += resultBytes / BYTES_PER_COST;
    return null;
  }

  execute(request: Request, rights: Rights, context: Context, batchRoomBytes: number): Uint8Array {
    context.client = request.client;
    context.allRights = rights === ALL_RIGHTS || mayDoAll(rights);
    context.readPrefixes = rights.read;
    // Metering starts at a certain level, because older releases would suspect a leader that delays expensive clients.
    const meters = this.#level() >= SINCE.metering;
    const roomBytes = Math.min(batchRoomBytes, REQUEST_RESULTS_BYTES_MAX);
    const results = new Array<Uint8Array>(request.commands.length);
    let done = 0;
    let left = roomBytes;
    let cost = COMMAND_COST * uncountedCommands(request.commands);
    let forbiddenBytes = 0;
    const bounds = this.#service.requestBounds;
    bounds?.begin();
    for (const command of this.#taken(request)) {
      if (bounds?.defers(command)) {
        left -= bounds.deferred.length;
        results[done++] = bounds.deferred;
        continue;
      }
      context.replyFull = left <= 0;
      context.replyBytesLeft = replyBytesLeft(roomBytes - left, results.length - done);
      this.#state.accessCost = 0;
      const forbidden = this.#refusalFor(rights, command, context.replyFull ? null : request.client);
      const result = forbidden ?? this.#finder.execute(command, context);
      if (forbidden) forbiddenBytes += command.length;
      else cost += this.#finder.costOfLast(meters ? this.#unpaidAccess(command, result) : 0);
      left -= result.length;
      results[done++] = result;
    }
    bounds?.end();
    if (bounds && done < results.length) results.fill(bounds.deferred, done);
    if (cost > 0) this.#charges.charge(request.client, cost);
    if (meters && forbiddenBytes > 0) {
      this.#charges.pause(request.client, (REQUEST_OVERHEAD_BYTES + forbiddenBytes) / FORBIDDEN_BYTES_PER_MS);
    }
    return encodeResults(results);
  }

  /**
   * Whether the request has large forbidden writes and no permitted one, so that ordering it would only fill the log.
   */
  isForbidden(request: Request, rights: Rights): boolean {
    const rules = this.#service.accessRules;
    if (rights === ALL_RIGHTS || rules === undefined || request.bytes.length <= FORBIDDEN_BYTES_MAX) return false;
    let forbiddenBytes = 0;
    for (const command of this.#taken(request)) {
      const access = rules.access(command);
      if (access === null || access.writes.length === 0) continue;
      if (permits(rights, access)) return false;
      forbiddenBytes += command.length;
    }
    return forbiddenBytes > FORBIDDEN_BYTES_MAX;
  }

  /**
   * Whether the request could need more of the resource. The answer for a forbidden command would tell its sender
   * whether a key exists.
   */
  grows(request: Request, rights: Rights | null, resource: Resource): boolean {
    if (request.kind !== "ordered") return false;
    const judged = this.#level() >= SINCE.rightsBeforeSpace ? rights : null;
    return this.#taken(request).some(
      (command) =>
        (this.#service.grows?.(command, resource) ?? true) &&
        (judged === null || this.#refusalFor(judged, command, null) === null),
    );
  }

  /** The commands that execution passes to the service. */
  #taken(request: Request): readonly Uint8Array[] {
    const { commands } = request;
    const count = this.#level() >= SINCE.requestBounds ? this.#countDecodable(request) : commands.length;
    return count < commands.length ? commands.slice(0, count) : commands;
  }

  #countDecodable(request: Request): number {
    return this.#service.requestBounds?.countDecodable(request) ?? request.commands.length;
  }

  /** The cost of the last command's state accesses, beyond that charged for its request and result. */
  #unpaidAccess(command: Uint8Array, result: Uint8Array | null): number {
    const cost = this.#state.accessCost - (command.length + (result?.length ?? 0)) / BYTES_PER_COST;
    return cost <= COMMAND_COST ? 0 : cost - COMMAND_COST * countCommands([command]);
  }

  /**
   * The refusal for a command that exceeds the rights, or null. With a null `client`, the refusal omits the
   * explanation.
   */
  #refusalFor(rights: Rights, command: Uint8Array, client: Digest | null): Uint8Array | null {
    const rules = this.#service.accessRules;
    if (rights === ALL_RIGHTS || rules === undefined) return null;
    const access = rules.access(command);
    const missing = access && missingRight(rights, access);
    if (missing === null) return null;
    return client !== null && rules.explain ? rules.explain(client, missing) : rules.notPermitted;
  }
}
