/** Keys that are the same in each run of a recording (script.ts). */
import { bytesOf, utf8 } from "../../../../protocol/base/bytes.ts";
import { type Identity, identityFrom } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";

const KNOWN_MAX = 256;
const known = new Map<string, Identity>();

/** The same keys for the same name. */
export function identityOf(name: string): Identity {
  const secret = (use: string) => bytesOf(nodeCrypto.sha256(utf8(`${use} of ${name}`)));
  const identity = known.get(name) ?? identityFrom(secret("sign seed"), secret("box secret"));
  // The heap oracle would take an unbounded cache for a leak of the replica.
  if (known.size < KNOWN_MAX) known.set(name, identity);
  return identity;
}

export const ADMINISTRATOR: Identity = identityOf("administrator");
