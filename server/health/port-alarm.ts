/** The alarm PORT_UNAVAILABLE: a port is not open at the address where the others expect this replica. */
import type { Alarm } from "../../protocol/status.ts";

export type PortKind = "client" | "peer" | "admin";

export class PortAlarm {
  readonly #alarms = new Map<PortKind, Alarm>();

  get list(): readonly Alarm[] {
    return [...this.#alarms.values()];
  }

  raise(port: PortKind, { message }: Error): void {
    const sinceMs = this.#alarms.get(port)?.sinceMs ?? Date.now();
    const detail = `the ${port} port is not open at this replica's address: ${message}`;
    this.#alarms.set(port, { code: "PORT_UNAVAILABLE", detail, sinceMs });
  }

  clear(port: PortKind): void {
    this.#alarms.delete(port);
  }
}
