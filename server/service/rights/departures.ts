/**
 * Completes the removal of a party when its last administrator key goes (protocol section 11, "Removing a party"). The
 * steps of a void proposal stay executable, and could otherwise give the party a client before or after its REVOKE.
 *
 * Invariants, from level 12 on:
 * 1. If a party's REVOKE was executed while that change of the view was pending, the party has no client afterwards.
 * 2. No statement that was made before that change gives a revoked party a client, or exempts one.
 *
 * The entry `mdeparture` has the agreed time (u53, in microseconds) at which a party last lost its last key.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { partyOf } from "../../../protocol/governance/names.ts";
import { PROPOSAL_STEPS_MAX } from "../../../protocol/governance/proposal.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { StatementRecord } from "../administration/record.ts";
import { META_SPACE, type ReplicatedState } from "../state.ts";
import type { Names } from "./names.ts";

export const DEPARTURE_KEY = `${META_SPACE}departure`;

interface Parts {
  readonly names: Names;
  readonly record: StatementRecord;
  readonly view: () => View;
}

export class Departures {
  readonly #parts: Parts;
  #lastUs = 0;
  #dirty = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * Call after the RECONFIGURE with this number has ended `before`. Returns the parties whose clients must be revoked.
   */
  after(before: View, { number, timestampMs }: { readonly number: number; readonly timestampMs: number }): string[] {
    const staying = this.#partiesOf(this.#parts.view());
    const leaving = [...new Set(this.#partiesOf(before))].filter((party) => !staying.includes(party));
    if (leaving.length === 0) return [];
    this.#lastUs = Math.min(timestampMs * 1_000, Number.MAX_SAFE_INTEGER);
    this.#dirty = true;
    // In a proposal that is dated ahead, the horizon is the number of the REVOKE, which precedes this step.
    const horizonOf = (party: string): number => this.#parts.record.removalOf(party)?.horizon ?? -Infinity;
    return leaving.filter((party) => number <= horizonOf(party) + PROPOSAL_STEPS_MAX);
  }

  /** Whether the party has no administrator key, and may have lost it after the statement with this number was made. */
  mayHaveLeft(party: string, number: number): boolean {
    return number <= this.#lastUs && this.#lastUs > 0 && !this.#partiesOf(this.#parts.view()).includes(party);
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    this.#lastUs = reader.u53();
    reader.end();
  }

  writeChanges(state: ReplicatedState): void {
    if (this.#dirty) state.set(DEPARTURE_KEY, new Writer(8).u53(this.#lastUs).view());
    this.#dirty = false;
  }

  #partiesOf({ administrators }: View): string[] {
    return administrators.flatMap((key) => this.#parts.names.get(latin1(key)) ?? []).map(partyOf);
  }
}
