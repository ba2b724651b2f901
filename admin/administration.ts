/** Changes rights and settings with enough keys at hand. Each method takes the route of route/route.ts. */

import type { ClientList } from "../client/base/client-rights.ts";
import { guardAsync } from "../client/base/entrance.ts";
import type { CallOptions, HistoryLimits } from "../client/base/kv-types.ts";
import type { FinishOptions } from "./ballots/proposal-info.ts";
import { type LeaderMove, moveLeader } from "./route/leader-move.ts";
import { Route, type RouteOptions } from "./route/route.ts";
import type { GrantedRights, ProposedChange } from "./route/steps.ts";
import { ADMINISTRATION_CALLS } from "./signatures.ts";

/** Options of the methods of `Administration` that change something. */
export interface ChangeOptions extends CallOptions, Pick<FinishOptions, "force"> {}

/** Options of `Administration.grant`. */
export interface GrantOptions extends GrantedRights, ChangeOptions {}

/**
 * A connection that uses administrators' keys to grant rights and change settings. Open it with
 * `connectAdministration`. Every change is reviewed like a proposal, and a risk is refused without `force`.
 */
export class Administration implements AsyncDisposable {
  readonly #route: Route;

  private constructor(route: Route) {
    this.#route = route;
  }

  /** @internal @throws the errors of `Route.open` */
  static async open(options: RouteOptions): Promise<Administration> {
    return new Administration(await Route.open(options, { signs: true }));
  }

  /**
   * Grants rights to a client, replacing its previous rights.
   * @throws QuorateError INVALID_ARGUMENT, REFUSED (`maxClients` clients have rights already), NOT_ADMINISTRATOR, BUSY
   * (another statement came first), DEADLINE, UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE
   */
  async grant(options: GrantOptions): Promise<void> {
    const { keys, read, write, expiresMs } = options;
    await this.#apply({ type: "grant", keys, read, write, expiresMs }, options);
  }

  /**
   * Revokes all of a client's rights, even if the cluster file lists the client.
   * @throws the errors of `grant`
   */
  async revoke(id: string, options: ChangeOptions = {}): Promise<void> {
    await this.#apply({ type: "revoke", id }, options);
  }

  /**
   * Permanently raises the level (docs/operating/upgrading.md). All members must support it, except those in `without`.
   * @throws QuorateError REFUSED (the level is in force already), LEVEL_UNKNOWN, and the errors of `grant`
   */
  async upgrade(level: number, options: ChangeOptions & Pick<FinishOptions, "without"> = {}): Promise<void> {
    await this.#apply({ type: "upgrade", to: level }, options);
  }

  /**
   * Sets the maximum number of clients whose sessions the replicas remember. If only listed clients may use the
   * cluster, it also limits the number of clients with rights.
   * @throws the errors of `grant`
   */
  async limitClients(maxClients: number, options: ChangeOptions = {}): Promise<void> {
    await this.#apply({ type: "limitClients", maxClients }, options);
  }

  /**
   * Changes how much history the store keeps. The three limits replace the earlier ones. The store deletes its oldest
   * changes as soon as the history exceeds one of them, and they can no longer be read. `Kv.historyState` returns the
   * limits in force.
   * @throws the errors of `grant`
   * @example
   * ```ts
   * await administration.limitHistory({ seconds: 86_400, changes: 5_000_000, bytes: 4 * 1024 ** 3 });
   * ```
   */
  async limitHistory(limits: HistoryLimits, options: ChangeOptions = {}): Promise<void> {
    await this.#apply({ type: "limitHistory", limits }, options);
  }

  /**
   * Names a member's or an administrator's signing key, or a client's id; each is 64 hexadecimal digits. A name is
   * `party` or `party/label`, each of 1 to 32 characters from `a-z`, `0-9` and `-`. An empty name deletes it.
   * @throws the errors of `grant`; REFUSED if there are 100,000 names already
   * @example
   * ```ts
   * await administration.name(clientId, "bob/app");
   * ```
   */
  async name(key: string, name: string, options: ChangeOptions = {}): Promise<void> {
    await this.#apply({ type: "name", names: [{ key, name }] }, options);
  }

  /**
   * Makes this replica the leader, and resolves once it leads. No request of any client is lost. It leads until it
   * fails or stops, or the members change.
   * @throws the errors of `grant`; REFUSED if it is not a member, or leaders rotate;
   *   TIMEOUT
   * if it does not take over, for example because it is down or far behind
   * @example
   * ```ts
   * const { previous } = await administration.moveLeader(2);
   * ```
   */
  async moveLeader(replica: number, options: ChangeOptions = {}): Promise<LeaderMove> {
    return await moveLeader(this.#route, replica, options);
  }

  /**
   * Lists the founding clients and all clients with a grant, sorted by id.
   * @throws the errors of `grant`
   */
  async list(options: CallOptions = {}): Promise<ClientList> {
    return await this.#route.call(options, (wait) => this.#route.parts.reads.clients(wait));
  }

  /** The cluster's time, in milliseconds since 1970, against which `expiresMs` is checked. */
  get nowMs(): number {
    return this.#route.session.clusterMs;
  }

  /** Closes the connection. Pending calls reject with CLOSED, also while they wait for a signer. */
  async close(): Promise<void> {
    await this.#route.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #apply(change: ProposedChange, options: FinishOptions): Promise<void> {
    await this.#route.call(options, (given) => this.#route.apply(change, given));
  }
}
guardAsync(Administration.prototype, ADMINISTRATION_CALLS);
