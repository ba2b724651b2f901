/** The commands and results for parties, from level 7 on (docs/internals/rules.md). */
import { bool, bytes, list, nullable, record, text, u53 } from "../base/codec.ts";
import {
  ADDED_GRANT_BYTES_MAX,
  ADMINISTRATORS_MAX,
  GRANT_PREFIXES_MAX,
  PARTY_NAMES_MAX,
  RULES_MAX,
} from "../base/limits.ts";
import { key } from "./commands.ts";

const clientId = bytes({ min: 32, max: 32 });
/** An empty string means no name. */
const name = text({ max: 128 });

export const PARTY_COMMANDS = {
  /** `whoami` must be ordered, because unordered queries do not carry the sender's identity. */
  whoami: [29, {}],
  rules: [30, {}],
  /** `grant` is the body of a GRANT, and `consent` the new key's signature on `consentBytes`. */
  addClient: [31, { grant: bytes({ max: ADDED_GRANT_BYTES_MAX }), name, consent: bytes({ min: 64, max: 64 }) }],
  revokeClient: [32, { client: clientId }],
  /** What `ownerNamed` needs. From level 8 on. */
  succession: [33, {}],
  /** What successors own in addition to their usage. From level 9 on. */
  inheritance: [36, {}],
} as const;

export const successors = list(record({ party: name, successor: name }), { max: RULES_MAX });
export const rules = list(record({ prefix: key, kind: text({ max: 16 }), shared: bool }), { max: RULES_MAX });
/** Enough for a grant's prefixes, the shared prefixes, and those of the parent's grant. */
const prefixes = list(key, { max: 2 * GRANT_PREFIXES_MAX + RULES_MAX });

/** The clients without a party count together, under the empty name. */
const usage = record({
  party: name,
  quota: nullable(u53),
  used: u53,
  keys: u53,
  valueBytes: u53,
  leases: u53,
  changes: u53,
  changeBytes: u53,
});

export const PARTY_RESULTS = {
  /** `rules` lists the rules that overlap the client's rights. `clients` is filled only for a party's main client. */
  whoami: [
    30,
    {
      name,
      isMain: bool,
      parent: nullable(clientId),
      read: prefixes,
      write: prefixes,
      expiresMs: u53,
      usage,
      rules,
      hasPolicy: bool,
      parties: list(name, { max: ADMINISTRATORS_MAX }),
      clients: list(record({ id: clientId, name, parent: nullable(clientId), hasRights: bool }), {
        max: PARTY_NAMES_MAX,
      }),
    },
  ],
  rules: [
    31,
    {
      rules,
      quotas: list(record({ party: name, bytes: u53 }), { max: RULES_MAX }),
      usage: list(usage, { max: ADMINISTRATORS_MAX + 1 }),
    },
  ],
  clientChanged: [32, {}],
  succession: [33, { parties: list(name, { max: ADMINISTRATORS_MAX }), successors }],
  inheritance: [
    35,
    { heirs: list(record({ party: name, bytes: u53, keys: u53, leases: u53 }), { max: ADMINISTRATORS_MAX }) },
  ],
} as const;
