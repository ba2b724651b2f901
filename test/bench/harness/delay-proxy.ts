/**
 * Distance on loopback: a server listens at `BACK_HOST`, and a proxy at the address that it announces. The proxy is a
 * process of its own, so that a busy benchmark adds no delay. It ends with this process. It delays and paces bytes
 * only: TCP's handshake and windows see no distance, and packet loss is the simulator's model of it
 * (test/simulation/tcp-loss.ts).
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { startProgram } from "../benchmarks.ts";
import type { Sites } from "./sites.ts";

export const FRONT_HOST = "127.0.0.1";
/** Linux has all of 127.0.0.0/8. On macOS: `sudo ifconfig lo0 alias 127.0.0.2`. */
export const BACK_HOST = "127.0.0.2";

/** Who is at the near end of a connection. */
export interface Dialer {
  readonly member: number;
  readonly roundTripMs: number;
}

/** The `member` of clients, and of dialers that are not recognized. */
export const OUTSIDE = -1;

export interface Route {
  readonly port: number;
  readonly member: number;
  readonly mbit: number | null;
  readonly lossRate: number;
  readonly roundTripMs: number;
  /** By the id in Quorate's HELLO, or by the port in etcd's header X-PeerURLs. */
  readonly dialers?: { readonly system: System; readonly known: Readonly<Record<number, Dialer>> };
}

export interface ProxyAnswer {
  readonly problem: string;
  readonly sentBytes: number;
}

export type System = "quorate" | "etcd";

export interface ProxiedMember {
  readonly id: number;
  readonly clientPort: number;
  readonly peerPort: number;
}

export class DelayProxy {
  readonly #child: ChildProcess;
  readonly #exited: Promise<[ProxyAnswer]>;
  readonly #system: System;
  #sites: Sites;
  #members: readonly ProxiedMember[] = [];

  constructor(system: System, sites: Sites) {
    this.#system = system;
    this.#sites = sites;
    const program = fileURLToPath(new URL("delay-proxy-main.ts", import.meta.url));
    this.#child = startProgram([program], ["ignore", "ignore", "inherit", "ipc"]);
    this.#exited = once(this.#child, "exit").then(([code]) => [{ problem: `exit code ${code}`, sentBytes: 0 }]);
  }

  /** Resolves when the proxy listens in front of these members, too. @throws Error when a port is taken */
  async add(members: readonly ProxiedMember[]): Promise<void> {
    this.#members = [...this.#members, ...members];
    await this.#configure();
  }

  /** Also applies to open connections. */
  async limit(mbit: number): Promise<void> {
    this.#sites = this.#sites.withLinks({ mbit });
    await this.#configure();
  }

  /** What all members have sent so far. */
  async sentBytes(): Promise<number> {
    return (await this.#configure()).sentBytes;
  }

  async #configure(): Promise<ProxyAnswer> {
    this.#child.send(this.#members.flatMap((member) => this.#routesTo(member)));
    const [answer] = (await Promise.race([once(this.#child, "message"), this.#exited])) as [ProxyAnswer];
    if (answer.problem !== "") throw new Error(`the delaying proxy does not listen: ${answer.problem}`);
    return answer;
  }

  #routesTo({ id, clientPort, peerPort }: ProxiedMember): Route[] {
    const system = this.#system;
    const known = this.#members.map((from) => [
      system === "etcd" ? from.peerPort : from.id,
      { member: from.id, roundTripMs: this.#sites.between(from.id, id) },
    ]);
    const dialers = { system, known: Object.fromEntries(known) };
    const site = { member: id, ...this.#sites.links };
    return [
      { ...site, port: clientPort, roundTripMs: this.#sites.toClients(id) },
      { ...site, port: peerPort, roundTripMs: this.#sites.usualMs, dialers },
    ];
  }

  async close(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    this.#child.kill("SIGKILL");
    await once(this.#child, "exit");
  }
}
