/** A read-only view of the clients, names, rules and settings in the executed state. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Retention } from "../../../protocol/ordering/settings.ts";
import type { StoreResultOf } from "../../../protocol/store/store-commands.ts";
import type { Grants } from "../rights/grants.ts";
import type { Names } from "../rights/names.ts";
import type { Parties } from "../rights/parties.ts";
import type { RulesReport } from "../rights/party-contract.ts";
import type { StateParts } from "../state-parts.ts";
import type { Administration } from "./administration.ts";
import type { StatementRecord } from "./record.ts";

export class GovernedState {
  readonly grants: Grants;
  readonly parties: Pick<
    Parties,
    "proposers" | "parties" | "isManaged" | "managedBy" | "managesClients" | "hasExpired"
  >;
  readonly names: Pick<Names, "get" | "all" | "after">;
  readonly record: Pick<StatementRecord, "first" | "next" | "positionOf" | "read">;
  readonly statements: Pick<Administration, "number" | "floor" | "verdictOn">;
  readonly #parts: StateParts;

  constructor(parts: StateParts) {
    this.#parts = parts;
    this.grants = parts.grants;
    this.parties = parts.parties;
    this.names = parts.names;
    this.record = parts.record;
    this.statements = parts.administration;
  }

  get clients(): number {
    return this.#parts.clients.size;
  }

  get hasServedClients(): boolean {
    return this.#parts.clients.isUsed;
  }

  get maxClients(): number {
    return this.#parts.settings.limit.value;
  }

  get retention(): Retention {
    return this.#parts.settings.history.value;
  }

  get clientsMustEncrypt(): boolean {
    return this.#parts.settings.encryption.value;
  }

  /** The client that is charged for this client's usage: its parent, or itself. */
  accountOf(client: Digest): Digest {
    return this.#parts.parties.accountOf(client);
  }

  /** The rules, the quotas and what each party uses. Null for a service without rules. */
  get rules(): RulesReport | null {
    return this.#parts.shared?.report() ?? null;
  }

  get successors(): StoreResultOf<"succession">["successors"] {
    return this.#parts.shared?.succession?.().successors ?? [];
  }
}
