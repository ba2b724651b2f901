/** Closes the connections of revoked clients (protocol section 2, "Rights"). */
import type { Digest } from "../../protocol/base/bytes.ts";
import { CLOSE_CODES, REVOKED_REASON } from "../../protocol/gateway/client-frames.ts";
import type { Clock } from "../ports/clock.ts";
import type { ClientKeyring } from "./client-keyring.ts";

/** Time for a client to get the results of requests that were executed before its revocation. */
const GRACE_US = 1_000_000;

interface Replica {
  readonly authenticity: { readonly keyring: Pick<ClientKeyring, "connectionsOf"> };
  readonly wakeUp: { by(atUs: number): void };
  readonly readiness: { admits(client: Digest): boolean };
}

export class Revocations {
  readonly #clock: Pick<Clock, "nowUs">;
  readonly #replica: Replica;
  readonly #waiting: { readonly clients: readonly Digest[]; readonly dueUs: number }[] = [];

  constructor(clock: Pick<Clock, "nowUs">, replica: Replica) {
    this.#clock = clock;
    this.#replica = replica;
  }

  executed(clients: readonly Digest[]): void {
    if (clients.length > 0) this.#waiting.push({ clients, dueUs: this.#clock.nowUs() + GRACE_US });
  }

  runPass(): void {
    for (let next = this.#waiting[0]; next; next = this.#waiting[0]) {
      if (next.dueUs > this.#clock.nowUs()) {
        this.#replica.wakeUp.by(next.dueUs);
        return;
      }
      this.#waiting.shift();
      for (const client of next.clients) if (!this.#replica.readiness.admits(client)) this.#disconnect(client);
    }
  }

  #disconnect(client: Digest): void {
    for (const connection of this.#replica.authenticity.keyring.connectionsOf(client)) {
      if (!connection.administers) connection.close(CLOSE_CODES.NOT_A_CLIENT, REVOKED_REASON);
    }
  }
}
