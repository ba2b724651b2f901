/**
 * Moves a replica to the next view (protocol section 7). A view is over once its last batch is executed and the view
 * link is known. A member that votes on that batch makes the link itself (consensus/ordering/view-end.ts, `adopt`). Any
 * other replica, such as one that joins, takes these steps:
 * 1. It gets the view link from a replica that knows the next view, and verifies it (`receive`, views.ts).
 * 2. The link becomes an input of the core (`follow`).
 * 3. The core fetches the log up to the last batch, which it takes from the link (replica/proven-end.ts).
 * 4. The last batch is executed. The state now contains the next view, and this stage ends (`leaveIfOver`).
 * 5. The next stage begins with the same state in the next view, where a new member votes (process/host.ts).
 *
 * If step 3 takes too long, the replica fetches a checkpoint from the newest view instead (`#giveUpLog`).
 */

import type { Link } from "../../protocol/membership/view-chain.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { Executor } from "../service/executor.ts";
import type { Views } from "./views.ts";

/** The timeout for fetching the log up to the view's last batch. */
const LOG_TIMEOUT_US = 10_000_000;

interface Parts {
  readonly views: Views;
  readonly cluster: { readonly view: View };
  readonly executor: Pick<Executor, "view">;
  readonly clock: Clock;
}

interface ChangingReplica {
  input(input: InputOf<"viewLink">): void;
  send(to: ReplicaId, message: Message): void;
  leave(ending: { readonly type: "view" } | { readonly type: "transfer"; readonly reason: string }): void;
}

export class ViewTransition {
  readonly #parts: Parts;
  readonly #replica: ChangingReplica;
  readonly #view: View;
  #cancelTimeout: (() => void) | null = null;

  constructor(parts: Parts, replica: ChangingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    this.#view = parts.cluster.view;
  }

  /** Must be called for every message, because each one names its sender's view. */
  receive(from: ReplicaId, message: Message): void {
    const { answer, longer } = this.#parts.views.receive(from, message, this.#view.id);
    if (longer) this.follow();
    if (answer) this.#replica.send(from, answer);
  }

  follow(): void {
    const { views, clock } = this.#parts;
    const link = views.chain.linkFrom(this.#view.id);
    if (!link) return;
    this.#replica.input({ type: "viewLink", link });
    this.#cancelTimeout ??= clock.at(clock.nowUs() + LOG_TIMEOUT_US, () => this.#giveUpLog());
  }

  /** Falls back to a state transfer, because the replicas with this view's log may be gone. */
  #giveUpLog(): void {
    this.#replica.leave({ type: "transfer", reason: "the log of this replica's view is not available" });
  }

  /** Adopts a view link that this replica built itself. */
  adopt(link: Link): void {
    this.#parts.views.adopt(this.#view, link);
    this.leaveIfOver();
  }

  leaveIfOver(): void {
    const { executor, views } = this.#parts;
    const { id } = this.#view;
    if (executor.view.id > id && views.chain.newest.id > id) this.#replica.leave({ type: "view" });
  }

  close(): void {
    this.#cancelTimeout?.();
  }
}
