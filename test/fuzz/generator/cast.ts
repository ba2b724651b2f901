/** The cluster that the oracles use: four parties, each with a member, an administrator and a main client. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { CLIENTS_DEFAULT } from "../../../protocol/base/limits.ts";
import { clientIdOf, type Identity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Cluster } from "../../../protocol/membership/cluster.ts";
import { viewOf } from "../../../protocol/ordering/view.ts";
import { CLUSTER, GENESIS } from "../../unit/service/fixtures.ts";
import { ADMINISTRATOR, identityOf } from "../../unit/service/recorded/identities.ts";

export const PARTIES = ["alice", "bob", "carol", "dave"] as const;

export const administratorOf = (party: string): Identity =>
  party === "alice" ? ADMINISTRATOR : identityOf(`administrator ${party}`);
export const memberIdentity = (id: number): Identity => identityOf(`member ${id}`);

const ids = new Map<string, Digest>();

/** A client's label is also its name, if it has one. */
export function idOf(label: string): Digest {
  const id = ids.get(label) ?? clientIdOf(nodeCrypto, identityOf(label));
  ids.set(label, id);
  return id;
}

export const FOUNDED: Cluster = {
  id: CLUSTER,
  genesis: GENESIS,
  clients: new Set(),
  signedRequests: false,
  maxClients: CLIENTS_DEFAULT,
  origin: null,
  view: viewOf(nodeCrypto, {
    id: 0,
    cluster: CLUSTER,
    mode: "bft",
    f: 1,
    members: PARTIES.map((_, id) => {
      const { signKey, boxKey } = memberIdentity(id);
      return { id, signKey, boxKey, host: "h", clientPort: 10 * id + 1, peerPort: 10 * id + 2, adminPort: 10 * id + 3 };
    }),
    administrators: PARTIES.map((party) => administratorOf(party).signKey).sort(Buffer.compare),
    administratorThreshold: 1,
  }),
};
