/** Whether a change ends the access of the key that connects in place of an administrator's, such as a client's. */

import { hex, sameBytes } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, type Identity } from "../../protocol/crypto/identity.ts";
import { partyRevocationIn } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { administers } from "../../protocol/ordering/view.ts";
import type { Finding } from "../review/finding.ts";
import { type NamedView, partyOfKey } from "../review/parties.ts";
import { reconfigurationsIn } from "../review/plan.ts";

export const OWN_REVOCATION: Finding = {
  code: "OWN_REVOCATION",
  text: "this change revokes the client key in use, or removes the replica whose key is in use, so later steps could not be sent; with --identity, specify a key that stays valid, such as your replica.key if your replica stays",
};

/** Whether the key can send nothing after these steps. */
export function endsAccess(
  crypto: Crypto,
  identity: Identity,
  { view, names }: NamedView,
  steps: readonly Step[],
): boolean {
  const id = clientIdOf(crypto, identity);
  const revokes = (step: Step): boolean => {
    const whole = partyRevocationIn(step);
    return whole ? whole.party === partyOfKey(names, hex(id)) && whole.except !== id : hex(step.body) === hex(id);
  };
  const own = view.members.find(({ signKey }) => sameBytes(signKey, identity.signKey));
  const leaves = reconfigurationsIn(steps).some(
    ({ change }) => "id" in change && change.type !== "setAddress" && change.id === own?.id,
  );
  return (
    !administers(view, identity.signKey) && (leaves || steps.some((step) => step.type === "revoke" && revokes(step)))
  );
}
