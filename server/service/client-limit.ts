/**
 * The greatest allowed number of clients, which is part of the replicated state (protocol section 3). At first, the limit is the
 * value in the cluster file. From level 1 on, administrators can change the limit. The new limit applies from the next request on.
 *
 * The entry is in the name space `m` (state.ts) and has the name `maxClients`:
 *
 *   mmaxClients -> u32
 */

import { decoded, isRejection, Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { AdministrationResult } from "../../protocol/ordering/administration.ts";
import { decodeClientLimit } from "../../protocol/ordering/grants.ts";
import { administrationRefused } from "./administration.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export const CLIENT_LIMIT_KEY = `${META_SPACE}maxClients`;

export class ClientLimit {
  #inForce: number;
  #dirty = false;

  constructor(founding: number) {
    this.#inForce = founding;
  }

  get inForce(): number {
    return this.#inForce;
  }

  /** Carries out a LIMIT statement, which sets the greatest number of clients. */
  change(body: Uint8Array): AdministrationResult {
    const limit = decoded(() => decodeClientLimit(body));
    if (isRejection(limit)) return administrationRefused("INVALID_ARGUMENT", `the bytes are no limit (${limit.code})`);
    this.#inForce = limit;
    this.#dirty = true;
    return { type: "executed" };
  }

  /** Loads the stored limit. @throws Malformed if its bytes are invalid */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    this.#inForce = reader.u32();
    reader.end();
    if (this.#inForce === 0) throw new Malformed("STORED_LIMIT");
  }

  writeChanges(state: ReplicatedState): void {
    if (this.#dirty) state.set(CLIENT_LIMIT_KEY, new Writer(4).u32(this.#inForce).view());
    this.#dirty = false;
  }
}
