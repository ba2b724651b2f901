/**
 * Builds a backlog (backlog.ts) at the other members, and keeps its requests out of the liar's queue until they are
 * due.
 */
import { copyOf, type Digest } from "../../../protocol/base/bytes.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { EVERYBODY, type Request } from "../../../protocol/ordering/request.ts";
import { SMALL_BYTES } from "../../../server/consensus/deadlines/timing.ts";
import { costOf } from "../../../server/consensus/queue/client-queue.ts";
import type { Machine } from "../machine.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { VICTIMS } from "./accounts.ts";
import type { Backlog } from "./backlog.ts";
import type { Enveloped, Forger } from "./forger.ts";
import { includes, type Peers } from "./peers.ts";

/** Between two stages, so that they arrive in order. */
const STAGE_US = 100_000;
const ANNOUNCE_EVERY_US = 2 * SECOND_US;

interface Parts {
  readonly world: FaultFreeWorld;
  readonly machine: Machine;
  readonly forger: Forger;
  send(peers: Peers, message: Message): void;
  /** Puts the request into the liar's own queue, whatever its policy ignores. */
  serve(request: Enveloped): void;
}

export class BacklogMaker {
  /** Kept requests of correct clients that it has forwarded. */
  hoardedRequests = 0;
  readonly #parts: Parts;
  readonly #backlog: Backlog;
  readonly #hoard = new Map<Digest, Enveloped>();
  readonly #withheld = new Set<Digest>();
  #phase: "hoarding" | "waiting" | "built" = "hoarding";

  constructor(parts: Parts, backlog: Backlog) {
    this.#parts = parts;
    this.#backlog = backlog;
  }

  begin(): void {
    this.#phase = "waiting";
    if (this.#backlog.trigger === "start") this.#build(null);
  }

  /** Call this for each request that is about to join the liar's queue. */
  observe(request: Request, envelope: Uint8Array): void {
    const { client, kind, bytes, digest } = request;
    if (!VICTIMS.has(client) || kind !== "ordered" || bytes.length < SMALL_BYTES || this.#hoard.has(digest)) return;
    const call = { request, envelope: copyOf(envelope) };
    if (this.#phase === "waiting") this.#build(call);
    if (this.#phase !== "hoarding" || !this.#backlog.hoards) return;
    this.#hoard.set(digest, call);
    this.#withheld.add(digest);
  }

  withholds(digest: Digest): boolean {
    return this.#withheld.has(digest);
  }

  #build(call: Enveloped | null): void {
    const { world, forger } = this.#parts;
    const { smallRequests, largeRequests, largeBytes, ...backlog } = this.#backlog;
    const buildOwn = (length: number, bytes: number): Enveloped[] =>
      Array.from({ length }, (_, account) => forger.buildPut({ account, bytes }));
    this.#phase = "built";
    this.hoardedRequests = this.#hoard.size;
    const first = [...this.#hoard.values(), ...buildOwn(smallRequests, 1)];
    const large = buildOwn(largeRequests, largeBytes);
    this.#withhold(first, backlog.servesAfterMs);
    this.#withhold(large, backlog.servesLargeAfterMs);
    for (const each of first) this.#forward(each);
    world.scheduler.after(STAGE_US, () => {
      for (const each of large) {
        if (backlog.largeRoute === "client") this.#submit(each);
        else this.#forward(each);
      }
      if (backlog.announces) this.#announce(large.map(({ request }) => request.digest));
    });
    if (call && backlog.forwardsCall) world.scheduler.after(2 * STAGE_US, () => this.#forward(call));
  }

  #withhold(requests: readonly Enveloped[], forMs: number | null): void {
    for (const { request } of requests) this.#withheld.add(request.digest);
    if (forMs === null) return;
    this.#parts.world.scheduler.after(forMs * 1_000, () => {
      for (const each of requests) {
        this.#withheld.delete(each.request.digest);
        this.#parts.serve(each);
      }
    });
  }

  get #place(): { readonly view: number; readonly regency: number } {
    return { view: 0, regency: this.#parts.machine.replica?.core.regency ?? 0 };
  }

  #forward({ request, envelope }: Enveloped): void {
    this.#parts.send(this.#backlog.peers, { type: "FORWARD", ...this.#place, request: request.bytes, envelope });
  }

  /** Skips the upload to save real time, but not the admission. */
  #submit({ request, envelope }: Enveloped): void {
    const wanted = { client: request.client, bytes: request.bytes.length, cost: costOf(request), lot: 0.5 };
    for (const { self, trusted, replica, inFlightBytesMax } of this.#parts.world.machines) {
      if (!trusted || !includes(this.#backlog.peers, self)) continue;
      if (replica?.core.queue.room({ ...wanted, bytesMax: inFlightBytesMax }, "client"))
        replica.input({ type: "request", request, envelope, replier: EVERYBODY });
    }
  }

  #announce(all: readonly Digest[]): void {
    const { world, machine, send } = this.#parts;
    const digests = all.filter((digest) => this.#withheld.has(digest));
    if (digests.length === 0) return;
    const decided = machine.replica?.core.lastDecided ?? 0;
    send(this.#backlog.peers, { type: "ANNOUNCE", ...this.#place, decided, echo: false, digests });
    world.scheduler.after(ANNOUNCE_EVERY_US, () => this.#announce(digests));
  }
}
