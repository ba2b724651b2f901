/**
 * Opens the sessions of one run. Their numbers come from the run, so that earlier runs in the process do not affect it.
 */
import { Administration } from "../../../admin/administration.ts";
import { ViewAdministration } from "../../../admin/view-administration.ts";
import type { Transport } from "../../../client/base/ports.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { identityOf } from "../crypto.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";

/** The endpoints of the clients whose calls are judged, and of the load. */
export const [CORRECT, CROWD] = [0, 1];
/** Allows for any queue in these runs. */
export const TIMEOUT_MS = 600_000;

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

  connectAdministrator(): Promise<ViewAdministration> {
    const identity = identityOf("administrator");
    return ViewAdministration.open({
      administrators: [identity],
      identity,
      validMs: TIMEOUT_MS,
      ...this.#optionsAt(CORRECT),
    });
  }

  async grant(rights: Parameters<Administration["grant"]>[0]): Promise<void> {
    const identity = identityOf("administrator");
    const administration = await Administration.open({
      administrators: [identity],
      identity,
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
