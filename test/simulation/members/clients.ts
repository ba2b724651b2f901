/**
 * The clients of the search for stranded clusters. Like real ones, they reach a replica only at an address at which it
 * listens, and know only the views whose links they have fetched or been given.
 */
import type { Transport } from "../../../client/base/ports.ts";
import type { ViewStore } from "../../../client/connections/view-follower.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { encrypting } from "../../../client/transports/encryption.ts";
import type { Address } from "../../../protocol/membership/reconfiguration.ts";
import { memberOf } from "../../../protocol/ordering/view.ts";
import { joiner } from "../administration.ts";
import { Violation } from "../contract.ts";
import type { Machine } from "../machine.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const [OPERATOR, WRITER] = [0, 1];

export class Clients {
  readonly #world: FaultFreeWorld;
  /** The view in which each process first listened. */
  readonly #firstViews = new WeakMap<object, number>();
  /** The operator's `cluster.json.views`. */
  #saved: Uint8Array | null = null;
  #writer: Kv<string> | null = null;
  /**
   * The revision of the steady writer's last acknowledged put. Values say less, because a put that timed out may run
   * after a later one.
   */
  acknowledged = 0;

  constructor(world: FaultFreeWorld) {
    this.#world = world;
    world.effectWatchers.push((machine) => void this.#addressesOf(machine));
  }

  /**
   * A command of the operator. With `at`, it looks for the only member there, as `kv` does for a change that names this
   * address.
   */
  connect(timeoutMs: number, at?: Address): Promise<Kv<string>> {
    const views: ViewStore = {
      load: () => this.#saved,
      save: (bytes) => {
        this.#saved = bytes;
      },
    };
    return this.#world.connect("operator", OPERATOR, this.#transport(OPERATOR, at), { views, timeoutMs });
  }

  /**
   * Writes for ever. If no member that it knows is left at its address, it restarts with the operator's views, as
   * members.md says.
   */
  async writeSteadily(pauseUs: number): Promise<never> {
    const world = this.#world;
    const views = { load: () => this.#saved, save: () => undefined };
    for (let value = 1; ; value++) {
      this.#writer ??= await world
        .connect("writer", WRITER, this.#transport(WRITER), { views, timeoutMs: 5_000 })
        .catch(() => null);
      const kv = this.#writer;
      const written = await kv?.put("steady", `${value}`).catch(() => null);
      if (written) this.acknowledged = Number(written.revision);
      else if (kv && !kv.view.members.some((member) => memberOf(world.view, member.id) && this.#listenerAt(member))) {
        this.#writer = null;
        await kv.close();
      }
      await world.scheduler.sleep(written ? pauseUs : SECOND_US);
    }
  }

  /** @throws Violation */
  async requireSteadyWrites(kv: Kv<string>): Promise<void> {
    const { acknowledged } = this;
    if (Number((await kv.get("steady"))?.modRevision ?? 0) < acknowledged)
      throw new Violation("durability", `the steady write at revision ${acknowledged} is lost`);
  }

  /** The rule of server/process/own-ports.ts, if no port is taken. */
  #addressesOf({ host, replica, self }: Machine): Address[] {
    if (!host || !replica) return [];
    const { chain } = host.views;
    const view = chain.of(replica.core.state.view) ?? chain.newest;
    if (!this.#firstViews.has(host)) this.#firstViews.set(host, view.id);
    const views = Array.from({ length: view.id + 1 }, (_, id) => chain.of(view.id - id) ?? view);
    const own = views.map((each) => memberOf(each, self)).find(Boolean) ?? joiner(self);
    const hasMoved = view.n === 1 && view.id > (this.#firstViews.get(host) ?? 0);
    const previous = hasMoved && memberOf(views[1] ?? view, self);
    return previous ? [own, previous] : [own];
  }

  #listenerAt({ host, clientPort }: Address): Machine | undefined {
    const isThere = (address: Address): boolean => address.host === host && address.clientPort === clientPort;
    return this.#world.machines.find((machine) => this.#addressesOf(machine).some(isThere));
  }

  #transport(endpoint: number, at?: Address): Transport {
    const { gateways, scheduler, crypto } = this.#world;
    const wire = gateways.wire(this.#world.endpointOf(endpoint));
    const open: Transport["open"] = (member, events) => {
      const machine = this.#listenerAt(at ?? member);
      if (machine) return wire.open({ ...member, id: machine.self }, events);
      scheduler.after(1_000, () => events.onClosed({ code: 0, reason: "refused" }));
      return { send: () => undefined, close: () => undefined, queuedBytes: 0 };
    };
    return encrypting({ open }, crypto);
  }
}
