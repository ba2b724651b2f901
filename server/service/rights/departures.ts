/**
 * Makes the removal of a party final (protocol section 11, "Removing a party"). The steps of a void proposal stay
 * executable, and could otherwise give the party a client before or after its REVOKE.
 *
 * Invariants, from level 12 on:
 * 1. If a party's REVOKE was executed while the loss of its last administrator key was pending, it has no client
 *    afterwards.
 * 2. No statement that was made before that loss, or before a REVOKE, gives a revoked party a client, or exempts one.
 *
 * The entry `mdeparture` has such a time (u53, in microseconds) for each party. It grows by one name with a change of
 * the view or a REVOKE.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { PROPOSAL_STEPS_MAX } from "../../../protocol/governance/proposal.ts";
import { horizonAt, leavers } from "../../../protocol/governance/record.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { StatementRecord } from "../administration/record.ts";
import { META_SPACE, type ReplicatedState } from "../state.ts";
import type { Names } from "./names.ts";

export const DEPARTURE_KEY = `${META_SPACE}departure`;
const NAME_BYTES_MAX = 64;

export class Departures {
  readonly #parts: { readonly names: Names; readonly record: StatementRecord };
  readonly #horizons = new Map<string, number>();
  #dirty = false;

  constructor(parts: { readonly names: Names; readonly record: StatementRecord }) {
    this.#parts = parts;
  }

  /** Call after the RECONFIGURE with this number. Returns the parties whose clients must be revoked. */
  after(before: View, view: View, change: { readonly number: number; readonly timestampMs: number }): string[] {
    const leaving = leavers(before, view, (key) => this.#parts.names.get(latin1(key)));
    for (const party of leaving) this.raise(party, horizonAt(change.timestampMs));
    // In a proposal that is dated ahead, the horizon is the number of the REVOKE, which precedes this step.
    const horizonOf = (party: string): number => this.#parts.record.removalOf(party)?.horizon ?? -Infinity;
    return leaving.filter((party) => change.number <= horizonOf(party) + PROPOSAL_STEPS_MAX);
  }

  raise(party: string, horizon: number): void {
    this.#horizons.set(party, Math.max(horizon, this.#horizons.get(party) ?? 0));
    this.#dirty = true;
  }

  /** Whether the party left after the statement with this number was made. */
  hasLeft(party: string, number: number): boolean {
    return number <= (this.#horizons.get(party) ?? -1);
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    while (reader.left > 0) this.#horizons.set(latin1(reader.bytes(NAME_BYTES_MAX)), reader.u53());
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty) return;
    const writer = new Writer(256);
    for (const [party, horizon] of this.#horizons) writer.bytes(bytesOf(party)).u53(horizon);
    state.set(DEPARTURE_KEY, writer.finish());
    this.#dirty = false;
  }
}
