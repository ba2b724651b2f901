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

export const OWN_CLIENTS = Array.from({ length: OWN_ACCOUNTS }, (_, at) => idOf(crowdName(at)));

/** The cluster file's list: the correct client and the first `crowd` others. */
export function listClients(crowd: number): string[] {
  return [CORRECT_CLIENT, ...Array.from({ length: crowd }, (_, at) => idOf(crowdName(at)))].map((client) =>
    hex(client),
  );
}
