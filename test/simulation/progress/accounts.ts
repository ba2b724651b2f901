/** The ten accounts of a run with a faulty member: the correct client's, and nine that are the liar's own. */
import { type Digest, hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf } from "../../../protocol/crypto/identity.ts";
import { identityOf } from "../crypto.ts";
import { fastCrypto } from "../fast-crypto.ts";

export const CORRECT_NAME = "correct";
export const OWN_ACCOUNTS = 9;

export function crowdName(at: number): string {
  return `crowd ${at}`;
}

function idOf(name: string): Digest {
  return clientIdOf(fastCrypto, identityOf(name));
}

export const CORRECT_CLIENT: Digest = idOf(CORRECT_NAME);
/** The clients whose calls are judged. */
export const VICTIMS: ReadonlySet<Digest> = new Set([CORRECT_CLIENT, idOf("administrator")]);

const OWN_CLIENTS = Array.from({ length: OWN_ACCOUNTS }, (_, at) => idOf(crowdName(at)));
export const LISTED_CLIENTS: readonly string[] = [CORRECT_CLIENT, ...OWN_CLIENTS].map((client) => hex(client));
