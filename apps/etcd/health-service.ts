/**
 * gRPC's `Health` service, for load balancers. As in etcd, it knows only the name "", which means the whole server.
 * That is serving while the cluster answers.
 */
import type { Clock } from "../../client/base/ports.ts";
import type { StreamCall } from "./calls.ts";
import { codeOf, EtcdError, status } from "./errors.ts";
import { ANSWER_MS } from "./leader.ts";
import type { Store } from "./store.ts";

const HEALTH = { SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const;
const WHOLE_SERVER = "";
const POLL_MS = 1_000;

interface HealthRequest {
  readonly service: string;
}

interface Health {
  readonly status: number;
}

export class HealthService {
  readonly #store: Store;
  readonly #clock: Clock;
  /** Shared by all watches, so that their number costs the cluster nothing. */
  #nextPoll: Promise<number> | null = null;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  async check({ service }: HealthRequest): Promise<Health> {
    if (service !== WHOLE_SERVER) throw new EtcdError(status.NOT_FOUND, "unknown service");
    await this.#store.history();
    return { status: HEALTH.SERVING };
  }

  async list(): Promise<{ readonly statuses: Readonly<Record<string, Health>> }> {
    return { statuses: { [WHOLE_SERVER]: { status: await this.#poll() } } };
  }

  /** Sends the status, and then each change, until the client cancels. */
  async watch(requests: AsyncIterable<HealthRequest>, { send, signal }: StreamCall<Health>): Promise<void> {
    for await (const { service } of requests) {
      const isKnown = service === WHOLE_SERVER;
      let sent = isKnown ? await this.#poll() : HEALTH.SERVICE_UNKNOWN;
      await send({ status: sent });
      while (!signal.aborted) {
        const now = await this.#pollSoon();
        if (!isKnown || now === sent) continue;
        sent = now;
        await send({ status: now });
      }
      return;
    }
  }

  #pollSoon(): Promise<number> {
    this.#nextPoll ??= new Promise<void>((resolve) => this.#clock.after(POLL_MS, resolve))
      .then(() => this.#poll())
      .finally(() => {
        this.#nextPoll = null;
      });
    return this.#nextPoll;
  }

  #poll(): Promise<number> {
    return this.#store.history({ timeoutMs: ANSWER_MS }).then(
      () => HEALTH.SERVING,
      // A BUSY error shows that the cluster is responding.
      (error: unknown) => (codeOf(error) === "BUSY" ? HEALTH.SERVING : HEALTH.NOT_SERVING),
    );
  }
}
