/**
 * Finds out whether a member without a link has crashed, by connecting to its client port (protocol section 5, "A
 * crashed leader").
 *
 * Invariants
 * 1. A refusal counts only from an address that accepted a connection while the member's last link was open. A firewall
 *    or an outdated address may refuse connections all the time.
 * 2. That connection is made after the member's first STATUS of this view. A member that is still in an earlier view
 *    will close its ports to switch, and one that is starting has not opened its client port yet.
 */
import type { Message } from "../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Links } from "../network/base/contract.ts";
import type { Clock } from "../ports/clock.ts";

/**
 * The pauses before further attempts. A dying process closes its sockets one by one, so its port may outlive its links.
 */
const PAUSES_US = [10_000, 50_000, 250_000] as const;

/** What is known about a member since its last link opened. */
interface Port {
  /** The address that accepted a connection, if any. */
  address: string | null;
  probing: boolean;
}

export interface CrashProbeParts {
  readonly view: View;
  readonly clock: Pick<Clock, "nowUs" | "at">;
  readonly links: () => Pick<Links, "probe"> | null;
  readonly refused: (peer: ReplicaId) => void;
}

export class CrashProbe {
  readonly #parts: CrashProbeParts;
  readonly #ports = new Map<ReplicaId, Port>();

  constructor(parts: CrashProbeParts) {
    this.#parts = parts;
  }

  connected(peer: ReplicaId): void {
    this.#ports.delete(peer);
  }

  received(from: ReplicaId, message: Message): void {
    if (message.type !== "STATUS" || this.#ports.has(from)) return;
    const { view } = this.#parts;
    const links = this.#parts.links();
    if (!links || message.view !== view.id || !memberOf(view, from)) return;
    const port: Port = { address: null, probing: false };
    this.#ports.set(from, port);
    links.probe(from, null, (result) => {
      if (result.type === "accepted") port.address = result.address;
    });
  }

  /** Calls `refused` if the port refuses a connection before the member has a new link. */
  check(peer: ReplicaId): void {
    const port = this.#ports.get(peer);
    if (port && port.address !== null && !port.probing) this.#attempt(peer, port, 0);
  }

  #attempt(peer: ReplicaId, port: Port, attempt: number): void {
    const { clock, links, refused } = this.#parts;
    if (this.#ports.get(peer) !== port) return;
    port.probing = true;
    links()?.probe(peer, port.address, ({ type }) => {
      if (this.#ports.get(peer) !== port) return;
      const pauseUs = type === "refused" ? undefined : PAUSES_US[attempt];
      port.probing = pauseUs !== undefined;
      if (pauseUs !== undefined) clock.at(clock.nowUs() + pauseUs, () => this.#attempt(peer, port, attempt + 1));
      if (type === "refused") refused(peer);
    });
  }

  close(): void {
    this.#ports.clear();
  }
}
