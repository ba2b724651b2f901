/**
 * This file moves a replica from one view to the next (protocol section 7). A view is over for a replica once the replica has
 * executed the last batch of the view and knows the view link. A member that votes on the last batch makes the view link itself
 * (consensus/ordering/view-end.ts, `adopt`). Every other replica, such as a new one that joins, takes these steps:
 *  1. It gets the view link from a replica that knows the next view, and verifies it (`receive`, views.ts).
 *  2. The view link becomes an input of the core (`follow`).
 *  3. The core fetches the log of the view up to the last batch. It takes that batch from the view link (replica/proven-end.ts).
 *  4. The last batch is executed. After that the state contains the next view, and this stage ends (`leaveIfOver`).
 *  5. The next stage begins in the next view, with the same state (process/host.ts). In that view the new member votes.
 *
 * If step 3 takes too long, the replica fetches a checkpoint from the members of the newest view instead (`#giveUpLog`).
 */

import type { Link } from "../../protocol/membership/view-chain.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { Executor } from "../service/executor.ts";
import type { Views } from "./views.ts";

/** For how long a replica that knows of a later view tries to reach this view with the log. After that, it fetches a checkpoint. */
const LOG_PATIENCE_US = 10_000_000;

interface Parts {
  readonly views: Views;
  readonly cluster: { readonly view: View };
  readonly executor: Pick<Executor, "view">;
  readonly clock: Clock;
}

/** The parts of the running replica (replica/driver.ts) that a change of the view needs. */
interface ChangingReplica {
  /** Gives the core the verified view link to the next view. The core then catches up to the instance of that view link. */
  input(input: InputOf<"viewLink">): void;
  send(to: ReplicaId, message: Message): void;
  /** Ends this replica's stage. */
  leave(ending: { readonly type: "view" } | { readonly type: "transfer"; readonly reason: string }): void;
}

export class ViewChange {
  readonly #parts: Parts;
  readonly #replica: ChangingReplica;
  readonly #view: View;
  #cancelPatience: (() => void) | null = null;

  constructor(parts: Parts, replica: ChangingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    this.#view = parts.cluster.view;
  }

  /**
   * Handles view links, and messages that belong to another view than this replica's view. Returns true if the core does not need the
   * message.
   */
  receive(from: ReplicaId, message: Message): boolean {
    const { answer, longer } = this.#parts.views.receive(from, message, this.#view.id);
    if (longer) this.follow();
    if (answer) this.#replica.send(from, answer);
    return message.type === "LINKS" || message.type === "FETCH_LINKS";
  }

  /** Gives the core the view link to the next view, if this replica knows it already. */
  follow(): void {
    const { views, clock } = this.#parts;
    const link = views.chain.linkFrom(this.#view.id);
    if (!link) return;
    this.#replica.input({ type: "viewLink", link });
    this.#cancelPatience ??= clock.at(clock.nowUs() + LOG_PATIENCE_US, () => this.#giveUpLog());
  }

  /**
   * Stops waiting for the log, because the replicas that have the log of this view may be gone. This replica fetches the state of the
   * newest view instead, from the members of that view.
   */
  #giveUpLog(): void {
    this.#replica.leave({ type: "transfer", reason: "the log of this replica's view is not to be had" });
  }

  /** Adds a view link that this replica has made itself. */
  adopt(link: Link): void {
    this.#parts.views.adopt(this.#view, link);
    this.leaveIfOver();
  }

  /** Ends the stage if this view is over: its last batch is executed, and its view link is known. */
  leaveIfOver(): void {
    const { executor, views } = this.#parts;
    const { id } = this.#view;
    if (executor.view.id > id && views.chain.newest.id > id) this.#replica.leave({ type: "view" });
  }

  /** Call this when the replica stops, or when it leaves this view. */
  close(): void {
    this.#cancelPatience?.();
  }
}
