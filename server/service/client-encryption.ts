/**
 * Whether clients must encrypt their connections. This setting is part of the replicated state (protocol section 2, "Encryption").
 * From level 3 on, administrators can change it. Until they do, clients need not encrypt. The gateway of each replica applies the setting.
 *
 *   mencryption -> u8 (1: clients must encrypt)
 */

import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { AdministrationResult } from "../../protocol/ordering/administration.ts";
import { decodeClientEncryption, encodeClientEncryption } from "../../protocol/ordering/client-encryption.ts";
import { administrationRefused } from "./administration.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export const CLIENT_ENCRYPTION_KEY = `${META_SPACE}encryption`;

export class ClientEncryption {
  #required = false;
  #dirty = false;

  get required(): boolean {
    return this.#required;
  }

  /** Carries out an ENCRYPTION statement. */
  change(body: Uint8Array): AdministrationResult {
    const required = decoded(() => decodeClientEncryption(body));
    if (isRejection(required)) {
      const message = `the bytes do not say whether clients must encrypt (${required.code})`;
      return administrationRefused("INVALID_ARGUMENT", message);
    }
    this.#required = required;
    this.#dirty = true;
    return { type: "executed" };
  }

  /** Loads the stored setting. @throws Malformed if its bytes are invalid */
  load(value: Uint8Array): void {
    this.#required = decodeClientEncryption(value);
  }

  writeChanges(state: ReplicatedState): void {
    if (this.#dirty) state.set(CLIENT_ENCRYPTION_KEY, encodeClientEncryption(this.#required));
    this.#dirty = false;
  }
}
