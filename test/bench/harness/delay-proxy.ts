/**
 * Distance on loopback: a server listens at `BACK_HOST`, and a proxy at the address that it announces. The proxy is a process of its own, so
 * that a busy benchmark adds no delay. It ends with this process. It delays bytes only: TCP's handshake and windows see no distance.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { startProgram } from "../benchmarks.ts";
import type { Sites } from "./sites.ts";

export const FRONT_HOST = "127.0.0.1";
/** Linux has all of 127.0.0.0/8. On macOS: `sudo ifconfig lo0 alias 127.0.0.2`. */
export const BACK_HOST = "127.0.0.2";

export interface Route {
  readonly port: number;
  readonly roundTripMs: number;
  /** Other times for some dialers: by the id in Quorate's HELLO, or by the port in etcd's header X-PeerURLs. */
  readonly dialers?: { readonly system: System; readonly roundTripsMs: Readonly<Record<number, number>> };
}

export type System = "quorate" | "etcd";

export interface ProxiedMember {
  readonly id: number;
  readonly clientPort: number;
  readonly peerPort: number;
}

export class DelayProxy {
  readonly #child: ChildProcess;
  readonly #system: System;
  readonly #sites: Sites;
  #members: readonly ProxiedMember[] = [];

  constructor(system: System, sites: Sites) {
    this.#system = system;
    this.#sites = sites;
    const program = fileURLToPath(new URL("delay-proxy-main.ts", import.meta.url));
    this.#child = startProgram([program], ["ignore", "ignore", "inherit", "ipc"]);
  }

  /** Resolves when the proxy listens in front of these members, too. @throws Error when a port is taken */
  async add(members: readonly ProxiedMember[]): Promise<void> {
    this.#members = [...this.#members, ...members];
    this.#child.send(this.#members.flatMap((member) => this.#routesTo(member)));
    const [problem] = await Promise.race([once(this.#child, "message"), once(this.#child, "exit")]);
    if (problem !== "") throw new Error(`the delaying proxy does not listen: ${problem}`);
  }

  #routesTo({ id, clientPort, peerPort }: ProxiedMember): Route[] {
    const system = this.#system;
    const times = this.#members.map((from) => [
      system === "etcd" ? from.peerPort : from.id,
      this.#sites.between(from.id, id),
    ]);
    const dialers = { system, roundTripsMs: Object.fromEntries(times) };
    return [
      { port: clientPort, roundTripMs: this.#sites.toClients(id) },
      { port: peerPort, roundTripMs: this.#sites.usualMs, dialers },
    ];
  }

  async close(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    this.#child.kill("SIGKILL");
    await once(this.#child, "exit");
  }
}
