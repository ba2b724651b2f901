/**
 * The entries of a first state that has a level, grants, names and settings before any statement (protocol section 11).
 * They are those that the statements would have written, without a floor or a record.
 */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { isName, NAMED_KEY_BYTES, type Naming } from "../../protocol/governance/names.ts";
import type { Grant } from "../../protocol/ordering/grants.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import { storedGrant } from "./grants.ts";
import { encodeLevel } from "./level.ts";
import { type Definition, SETTINGS } from "./settings.ts";
import { GRANT_SPACE, NAME_SPACE } from "./state.ts";

/** Of two grants for one client, or two names for one key, the later counts. */
export interface FirstState {
  readonly level: number;
  readonly grants?: readonly Grant[] | undefined;
  readonly names?: readonly Naming[] | undefined;
  readonly maxClients?: number | undefined;
  readonly history?: Retention | undefined;
  readonly clientsMustEncrypt?: boolean | undefined;
}

/** In key order. The caller has checked the names, and that the level knows names and settings. */
export function foundingEntries(crypto: Crypto, first: FirstState): (readonly [key: string, value: Uint8Array])[] {
  const { level, grants = [], names = [] } = first;
  const entries = new Map<string, Uint8Array>();
  const set = <T>(definition: Definition<T>, value: T | undefined): void => {
    if (value === undefined) return;
    assert(level >= definition.level, "a first state has only the settings of its level");
    entries.set(definition.entry, definition.encode(value));
  };
  if (level > FOUNDING_LEVEL) entries.set(LEVEL_ENTRY, encodeLevel(level));
  set(SETTINGS.limit, first.maxClients);
  set(SETTINGS.history, first.history);
  set(SETTINGS.encryption, first.clientsMustEncrypt);
  for (const grant of grants)
    entries.set(GRANT_SPACE + clientIdOf(crypto, publicKeysFrom(grant.keys)), storedGrant(grant));
  for (const { key, name } of names) {
    assert(level >= SINCE.names && key.length === NAMED_KEY_BYTES && isName(name), "a first state has valid names");
    entries.set(NAME_SPACE + latin1(key), bytesOf(name));
  }
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}
