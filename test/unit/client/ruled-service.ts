/** The key-value service for fake replicas, with an initial policy. It treats every client as the party "alice". */
import { utf8 } from "../../../protocol/base/bytes.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import type { ExecutionContext, ServiceState } from "../../../server/service/contract.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import type { PartyClients, SharedStore } from "../../../server/service/rights/party-contract.ts";

export class RuledService extends KvService {
  readonly #policy: [key: string, value: string][];

  /** The keys of `policy` are relative to `.quorate/`. */
  constructor(state: ServiceState, level: () => number, policy: Readonly<Record<string, string>> = {}) {
    super(state, level);
    this.#policy = Object.entries(policy);
  }

  override joinParties(clients: PartyClients): SharedStore {
    if (this.#policy.length === 0) return super.joinParties(clients);
    const fixed = { isOpen: false, parties: ["alice"], partyOf: () => "alice" };
    for (const [name, value] of Object.entries(fixed)) Object.defineProperty(clients, name, { value });
    return super.joinParties(clients);
  }

  override execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    for (const [key, value] of this.#policy.splice(0)) {
      const put = encodeStoreCommand({
        type: "put",
        key: utf8(`.quorate/${key}`),
        value: utf8(value),
        ifRevision: null,
      });
      super.execute(new Uint8Array(put), { ...context, client: JOINT_WRITER });
    }
    return super.execute(command, context);
  }
}
