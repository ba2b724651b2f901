/**
 * The states of a pending request, and the counts that depend on them. Only the queue uses this class. An entry is:
 * - `waiting`: a batch can take it.
 * - `unseen`: this replica is cautious, and too few other members have the request (unseen.ts).
 * - `barred`: its client must sign, this copy has no signature, and fewer than W members have forwarded it. A signed
 *   copy replaces it.
 * - `proposed`: taken into a batch. It waits again if the regency changes before the decision. A request that
 *   was deferred before stays in this state until its batch is executed.
 * - `decided`: in a decided batch, or dropped. If the batch defers it, a new entry replaces it.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { PendingRequest } from "./client-queue.ts";
import type { Quotas } from "./quotas.ts";
import type { Unseen } from "./unseen.ts";

/** An entry as its owner, the queue, sees it. All other code only reads entries. */
export type OwnedRequest = { -readonly [K in keyof PendingRequest]: PendingRequest[K] };
type State = PendingRequest["state"];

const MOVES: Readonly<Record<State, readonly State[]>> = {
  waiting: ["proposed", "decided", "unseen", "barred"],
  unseen: ["decided", "waiting"],
  barred: ["decided", "waiting"],
  proposed: ["decided", "waiting"],
  decided: [],
};

export class RequestStates {
  waiting = 0;
  /** Pending requests that are not `unseen`. `commands` and `clients` count the same ones. */
  seen = 0;
  commands = 0;
  clients = 0;
  readonly #quotas: Quotas;
  readonly #unseen: Unseen;

  constructor(quotas: Quotas, unseen: Unseen) {
    this.#quotas = quotas;
    this.#unseen = unseen;
  }

  moveTo(entry: OwnedRequest, state: State): void {
    assert(MOVES[entry.state].includes(state), "a request changes its state only as the table allows");
    this.count(entry, -1);
    if (entry.state === "unseen") this.#unseen.delete(entry);
    entry.state = state;
    if (state === "unseen") this.#unseen.add(entry);
    this.count(entry, 1);
    assert(this.waiting >= 0 && this.waiting <= this.seen, "every waiting request is counted as seen");
  }

  /** Adds an entry to the counts, or removes it. */
  count(entry: PendingRequest, sign: 1 | -1): void {
    const { queue, state } = entry;
    if (state === "unseen" || state === "decided") return;
    if (state === "waiting") this.waiting += sign;
    this.#quotas.fills[entry.source].tally(entry, sign);
    this.seen += sign;
    this.commands += sign * entry.commands;
    queue.seen += sign;
    if (queue.seen === (sign === 1 ? 1 : 0)) this.clients += sign;
  }
}
