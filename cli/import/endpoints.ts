/** Reads from the first working etcd endpoint, and fails over to the next. */
import type { Bounds, EtcdEntry } from "../../apps/etcd/index.ts";
import { CommandExit, EXIT } from "../terminal/exit.ts";
import { explained } from "./etcd-options.ts";
import type { EtcdSource } from "./from-etcd.ts";

export interface Endpoint {
  readonly url: string;
  readonly etcd: EtcdSource;
}

/** All methods throw a CommandExit with each endpoint's error once none is left. */
export class Endpoints implements EtcdSource {
  readonly #left: Endpoint[];
  readonly #failures: CommandExit[] = [];
  /** The first endpoint that answered. A copy must not mix two clusters. */
  #first: { readonly endpoint: Endpoint; readonly cluster: string; readonly bounds: Bounds } | null = null;
  #verified: Endpoint | null = null;

  constructor(endpoints: readonly Endpoint[]) {
    this.#left = [...endpoints];
  }

  count(bounds: Bounds): ReturnType<EtcdSource["count"]> {
    return this.#ask(async (endpoint) => {
      const answer = await endpoint.etcd.count(bounds);
      this.#first ??= { endpoint, cluster: answer.cluster, bounds };
      return answer;
    });
  }

  leaseSeconds(id: string): Promise<number | null> {
    return this.#ask(({ etcd }) => etcd.leaseSeconds(id));
  }

  v2Keys(): ReturnType<EtcdSource["v2Keys"]> {
    return this.#ask(({ etcd }) => etcd.v2Keys());
  }

  async *pages({ from, to }: Bounds, revision: number): AsyncGenerator<readonly EtcdEntry[]> {
    let next = from;
    let reading: { readonly etcd: EtcdSource; readonly pages: ReturnType<EtcdSource["pages"]> } | undefined;
    for (;;) {
      const page = await this.#ask(({ etcd }) => {
        if (reading?.etcd !== etcd) reading = { etcd, pages: etcd.pages({ from: next, to }, revision) };
        return reading.pages.next();
      });
      if (page.done) return;
      const last = page.value.at(-1);
      if (last) next = Buffer.concat([last.key, Uint8Array.of(0)]);
      yield page.value;
    }
  }

  async #ask<T>(call: (endpoint: Endpoint) => Promise<T>): Promise<T> {
    for (let endpoint = this.#left[0]; endpoint; endpoint = this.#left[0]) {
      try {
        await this.#requireSameCluster(endpoint);
        return await call(endpoint);
      } catch (error) {
        const failure = explained(error, endpoint.url);
        if (!(failure instanceof CommandExit)) throw failure;
        // A concurrent call has already dropped this endpoint.
        if (this.#left[0] !== endpoint) continue;
        this.#left.shift();
        this.#failures.push(failure);
      }
    }
    const refused = this.#failures.find(({ exitCode }) => exitCode !== EXIT.UNAVAILABLE);
    const messages = this.#failures.map(({ message }) => message);
    throw new CommandExit(refused?.exitCode ?? EXIT.UNAVAILABLE, messages.join(" | "));
  }

  async #requireSameCluster(endpoint: Endpoint): Promise<void> {
    const first = this.#first;
    if (!first || endpoint === first.endpoint || endpoint === this.#verified) return;
    if ((await endpoint.etcd.count(first.bounds)).cluster !== first.cluster) {
      throw new CommandExit(
        EXIT.REFUSED,
        `etcd at ${endpoint.url} belongs to a different cluster from ${first.endpoint.url}`,
      );
    }
    this.#verified = endpoint;
  }
}
