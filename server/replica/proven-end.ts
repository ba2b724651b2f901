/**
 * Finishes a view whose end another replica has already proven (protocol section 7): catches up to the instance below
 * the view link's, and takes the last batch from the link itself. membership/view-transition.ts lists all steps.
 *
 * Invariant: a view link that waits here is verified, and its instance is not decided here yet.
 */

import { decidedBy, type Link } from "../../protocol/membership/view-chain.ts";
import type { Ordering } from "../consensus/agreement/ordering.ts";
import type { CoreContext } from "../consensus/state/context.ts";
import type { Listener } from "../consensus/state/listener.ts";
import type { CatchUp } from "../recovery/catch-up.ts";

export class ProvenEnd implements Listener {
  readonly #context: CoreContext;
  readonly #ordering: Ordering;
  readonly #catchUp: CatchUp;
  #link: Link | null = null;

  constructor(context: CoreContext, ordering: Ordering, catchUp: CatchUp) {
    this.#context = context;
    this.#ordering = ordering;
    this.#catchUp = catchUp;
  }

  /** Adopts the view link. If its instance is not decided here yet, the missing batches are fetched first. */
  take(link: Link): void {
    const { crypto, cluster, view, self } = this.#context;
    const { instance } = link;
    const digest = decidedBy(crypto, cluster, link);
    const { lastDecided } = this.#ordering.chain;
    if (lastDecided.instance >= instance) {
      if (lastDecided.digest === digest) this.#ordering.takeViewLink(link);
      // Nothing follows a view's last batch, so this replica decided something else there.
      else this.#context.emit({ type: "otherHistory", instance, replicas: link.votes.map(({ replica }) => replica) });
      return;
    }
    this.#catchUp.endsAt({ instance, digest });
    this.#link = link;
    const others = view.members.map(({ id }) => id).filter((id) => id !== self);
    this.#catchUp.historyAt(instance + 1, others);
  }

  onDecided(): void {
    if (this.#link) this.#ordering.takeViewLink(this.#link);
  }

  /** Learns the last batch from the link, once all instances below it are decided. */
  learnLast(): void {
    const link = this.#link;
    const { chain } = this.#ordering;
    if (!link || chain.lastDecided.instance !== link.instance - 1) return;
    const { crypto, cluster } = this.#context;
    const { instance, batch: bytes } = link;
    chain.learn([{ instance, digest: decidedBy(crypto, cluster, link), bytes }]);
  }
}
