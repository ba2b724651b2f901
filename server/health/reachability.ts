/**
 * The alarm UNREACHABLE: the other members cannot reach this replica as it is configured. The lower id of a pair dials,
 * so a link from a lower id proves that the address works.
 */
import { isIP } from "node:net";
import { isLoopback, isThisMachine } from "../../platform/this-machine.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Member, ReplicaId } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";

const ANY_HOST: readonly string[] = ["0.0.0.0", "::"];
const SETTING = "listen.host (QUORATE_LISTEN_HOST)";

type Address = Pick<Member, "id" | "host" | "peerPort">;

export interface Listening {
  /** This replica and all members, with the addresses that are dialled. */
  readonly self: Address;
  readonly members: readonly Address[];
  /** The address to which the port is bound, or the configured host if it is not open yet. */
  readonly bound: string;
}

/** A misconfiguration that is evident from the addresses, or null. A proxy or tunnel can make it a false positive. */
export function addressFault({ self, members, bound }: Listening): string | null {
  const address = hostPort(self.host, self.peerPort);
  if (isLoopback(self.host)) {
    const far = members.find(({ host }) => isIP(host) !== 0 && !isThisMachine(host));
    if (!far) return null;
    return `this replica's address ${address} is a loopback address, which replica ${far.id} at ${far.host} cannot reach; change it with kv view set-address`;
  }
  if (isLoopback(bound)) {
    return `this replica listens only on the loopback address ${bound}, but others connect to ${address}; unless a proxy forwards to it, set ${SETTING} to an address that they can reach, or to 0.0.0.0`;
  }
  if (bound === "0.0.0.0" && isIP(self.host) === 6) {
    return `this replica listens only on IPv4, but others connect to ${address}; set ${SETTING} to ::`;
  }
  return null;
}

export class Reachability {
  readonly #logger: DriverLogger;
  #listening: (Listening & { readonly f: number; readonly overridden: boolean }) | null = null;
  readonly #absent = new Set<ReplicaId>();
  #reached = false;
  #warned: string | null = null;
  #alarm: Alarm | null = null;

  constructor(logger: DriverLogger) {
    this.#logger = logger;
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** Called whenever the peer port opens. `overridden` means that `listen.host` is set. */
  listening(at: Listening & { readonly f: number; readonly overridden: boolean }): void {
    const before = this.#listening;
    if (before && (before.self.host !== at.self.host || before.self.peerPort !== at.self.peerPort)) {
      this.#reached = false;
      this.#alarm = null;
    }
    this.#listening = at;
    this.#absent.clear();
    const fault = addressFault(at);
    if (fault !== null && fault !== this.#warned) this.#logger.warn({ code: "UNREACHABLE" }, fault);
    this.#warned = fault;
  }

  /** Called when a member with a lower id connects. */
  reached(): void {
    this.#reached = true;
    this.#alarm = null;
  }

  /** Called when a member with a lower id has not connected for some time. */
  absent(peer: ReplicaId): void {
    if (!this.#listening) return;
    const { self, members, bound, f, overridden } = this.#listening;
    if (!members.some(({ id }) => id === peer)) return;
    const address = hostPort(self.host, self.peerPort);
    const question = "peer has not connected; check that it is running and can reach this replica's address";
    this.#logger.warn({ peer, address, listening: bound }, question);
    this.#absent.add(peer);
    const dialers = members.filter(({ id }) => id < self.id);
    if (this.#reached || this.#alarm || dialers.some(({ id }) => !this.#absent.has(id))) return;
    // Up to f members may simply be down, so their absence is suspicious only if the bound address differs from the
    // advertised one.
    const differs = overridden && bound !== self.host && !ANY_HOST.includes(bound);
    if (this.#warned === null && !differs && dialers.length <= f) return;
    const todo = `check that the other replicas are running, that ${SETTING} and the firewall allow their connections, and that no copy of this replica is running at that address`;
    const detail =
      this.#warned ?? `no member has connected to ${address}, and this replica listens on ${bound}: ${todo}`;
    this.#alarm = { code: "UNREACHABLE", detail, sinceMs: Date.now() };
    this.#logger.warn({ code: "UNREACHABLE" }, detail);
  }
}
