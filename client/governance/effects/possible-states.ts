/**
 * The states that a proposal can lead to (protocol section 11, "The effect"). Whoever has the signatures can send any of its steps, in
 * almost any order, and a comparison can fail. So each name, grant, rule and successor is taken to vary independently, among its present
 * value and those that a step gives it.
 *
 * Invariant: the results include those of every state that the steps can reach. They may include more.
 */
import { hex } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { partyOf } from "../../../protocol/governance/names.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import type { StoredRule } from "../../../protocol/governance/rules.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { type AccessState, type ClientPermissions, type ClientRecord, permissionsFrom } from "../access-state.ts";
import { type Assignment, assignmentsOf, stateAfter } from "../after-steps.ts";

/** The values that each key of a map can have. Null means absent. */
export class Alternatives<V> {
  readonly #present: ReadonlyMap<string, V>;
  readonly #assigned = new Map<string, Set<V | null>>();

  constructor(present: ReadonlyMap<string, V>) {
    this.#present = present;
  }

  add({ key, value }: { readonly key: string; readonly value: V | null }): void {
    this.#assigned.set(key, (this.#assigned.get(key) ?? new Set(this.of(key))).add(value));
  }

  /** The present value is first. */
  of(key: string): (V | null)[] {
    return [...(this.#assigned.get(key) ?? [this.#present.get(key) ?? null])];
  }

  get assignedKeys(): string[] {
    return [...this.#assigned.keys()];
  }

  get keys(): string[] {
    return [...new Set([...this.#assigned.keys(), ...this.#present.keys()])];
  }
}

interface Bound {
  readonly parties: readonly string[];
  readonly sharedPrefixes: readonly string[];
}

export class PossibleStates {
  readonly before: AccessState;
  /** The state after all steps. */
  readonly after: AccessState;
  readonly names: Alternatives<string>;
  readonly clients: Alternatives<ClientRecord>;
  /** By prefix. */
  readonly rules: Alternatives<StoredRule>;
  /** What exists in some state, and what exists in every state. Rights grow with both lists. */
  readonly widest: Bound;
  readonly #narrowest: Bound;
  readonly #successors: Alternatives<string>;

  constructor(crypto: Crypto, before: AccessState, steps: readonly Step[]) {
    const assignments = assignmentsOf(crypto, before, steps);
    this.before = before;
    this.after = stateAfter(before, assignments);
    this.names = new Alternatives(before.names);
    this.clients = new Alternatives(before.clients);
    this.rules = new Alternatives(new Map(before.rules.map((rule) => [rule.prefix, rule])));
    this.#successors = new Alternatives(before.successors);
    const views = [before.view];
    for (const each of assignments) {
      if (each.type === "client") this.clients.add(each);
      else if (each.type === "name") this.names.add(each);
      else if (each.type === "rule") this.rules.add(each);
      else if (each.type === "successor") this.#successors.add(each);
      else if (each.type === "view") views.push(each.view);
    }
    for (const each of assignments) if (each.type === "revokedParty") this.#revoke(each);
    this.widest = this.#boundOf(views, "some");
    this.#narrowest = this.#boundOf(views, "every");
  }

  /** The parties that the key's names can name, whether or not they exist. */
  partiesOf(key: string): (string | null)[] {
    return [...new Set(this.names.of(key).map((name) => name && partyOf(name)))];
  }

  /** May have duplicates. */
  permissionsOf(client: string): ClientPermissions[] {
    const standingsOf = (id: string): { name: string | null; record: ClientRecord | null }[] =>
      this.names.of(id).flatMap((name) => this.clients.of(id).map((record) => ({ name, record })));
    return standingsOf(client).flatMap((own) =>
      (own.record?.parent ? standingsOf(own.record.parent) : [own]).flatMap((parent) => {
        const nameOf = (id: string): string | null => (id === client ? own : parent).name;
        const recordOf = (id: string): ClientRecord | null => (id === client ? own : parent).record;
        return [this.widest, this.#narrowest].map((bound) => permissionsFrom({ ...bound, nameOf, recordOf }, client));
      }),
    );
  }

  /** The parties that can own what this client has written; null for no owner. */
  ownersOf(writer: string): (string | null)[] {
    return this.heirsOf(this.partiesOf(writer));
  }

  /** The parties that can own what clients with these parties' names have written. */
  heirsOf(named: readonly (string | null)[]): (string | null)[] {
    const owners = new Set<string | null>();
    const reached = new Set(named);
    for (const party of reached) {
      if (party === null || this.widest.parties.includes(party)) owners.add(party);
      if (party === null || this.#narrowest.parties.includes(party)) continue;
      // A party that is reached again may be part of a cycle.
      for (const next of this.#successors.of(party)) reached.add(reached.has(next) ? null : next);
    }
    return [...owners];
  }

  #revoke({ party, except }: Extract<Assignment, { type: "revokedParty" }>): void {
    for (const key of this.clients.keys)
      if (key !== except && this.partiesOf(key).includes(party)) this.clients.add({ key, value: null });
  }

  #boundOf(views: readonly View[], which: "some" | "every"): Bound {
    const named = views.map(({ administrators }) => administrators.map((key) => this.partiesOf(hex(key))));
    const isParty = (party: string): boolean =>
      named[which]((keys) => keys.some((parties) => parties[which]((each) => each === party)));
    const hasParties = [this.before, this.after][which](({ level }) => level >= SINCE.rules);
    return {
      parties: [...new Set(named.flat(2))].flatMap((party) => (hasParties && party && isParty(party) ? [party] : [])),
      sharedPrefixes: this.rules.keys.filter((prefix) => this.rules.of(prefix)[which]((rule) => rule?.shared)),
    };
  }
}
