/**
 * Opens the sessions of one run. Their numbers come from the run, so that earlier runs in the process do not affect it.
 */

import { Administration } from "../../../admin/administration.ts";
import { submitStatement } from "../../../admin/members/statements.ts";
import { proposalOf, signSteps } from "../../../admin/route/draft.ts";
import { Route } from "../../../admin/route/route.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import type { Transport } from "../../../client/base/ports.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { followToNewest } from "../../../client/session/newest-view.ts";
import { identityOf } from "../crypto.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";

/** The endpoints of the clients whose calls are judged, and of the load. */
export const [CORRECT, CROWD] = [0, 1];
/** Allows for any queue in these runs. */
export const TIMEOUT_MS = 600_000;

/** The last part of the route alone: simulated gateways do not answer the reads of a review. */
export async function sendUnreviewed(route: Route, change: ProposedChange, level: number): Promise<void> {
  const { view, session, voters: keys, parts } = route;
  const steps = stepsOf(parts.crypto, change, { view, level, names: new Map(), isOpen: true });
  const proposal = proposalOf(steps, { nowMs: session.clusterMs, highest: 0 }, { validMs: TIMEOUT_MS });
  for (const signed of await signSteps(parts.crypto, { proposal, view }, { keys }))
    await submitStatement(session, signed, { timeoutMs: TIMEOUT_MS });
}

export class Connector {
  readonly #world: FaultFreeWorld;
  readonly #sessionNumbers = new SessionNumbers();

  constructor(world: FaultFreeWorld) {
    this.#world = world;
  }

  connect(
    name: string,
    endpoint: number,
    options: { signed?: true; orderedReads?: true; transport?: Transport } = {},
  ): Promise<Kv<string>> {
    return this.#world.open({ identity: identityOf(name), ...this.#optionsAt(endpoint), ...options });
  }

  async administer(change: ProposedChange): Promise<void> {
    const route = await this.openRoute();
    const { view, session } = route;
    await sendUnreviewed(route, change, this.#world.level);
    while (change.type === "remove" && route.view.id === view.id) await followToNewest(session, TIMEOUT_MS);
    void route.close();
  }

  openRoute(): Promise<Route> {
    return Route.open({ identity: identityOf("administrator"), ...this.#optionsAt(CORRECT) });
  }

  async grant(rights: Parameters<Administration["grant"]>[0]): Promise<void> {
    const administration = await Administration.open({
      identity: identityOf("administrator"),
      ...this.#optionsAt(CORRECT),
    });
    await administration.grant(rights);
    void administration.close();
  }

  #optionsAt(endpoint: number) {
    const { file: cluster, crypto, clock } = this.#world;
    const transport = this.#world.checked(this.#world.transport(endpoint));
    return { cluster, crypto, clock, transport, sessionNumbers: this.#sessionNumbers, timeoutMs: TIMEOUT_MS };
  }
}
