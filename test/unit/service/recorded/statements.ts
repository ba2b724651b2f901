/**
 * Random administrator statements for the recordings (script.ts), including view changes. The rule in commands.ts
 * applies here too.
 */

import { type Digest, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, type Identity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { changedView } from "../../../../protocol/membership/next-view.ts";
import { type Change, encodeReconfiguration } from "../../../../protocol/membership/reconfiguration.ts";
import {
  encodeSignedStatement,
  encodeUpgrade,
  type Statement,
  type StatementType,
  signStatement,
} from "../../../../protocol/ordering/administration.ts";
import { encodeGrant, encodeListing, encodeRevocation } from "../../../../protocol/ordering/grants.ts";
import { encodeClientEncryption, encodeClientLimit, encodeRetention } from "../../../../protocol/ordering/settings.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import type { Random } from "../../../simulation/random.ts";
import { LEVEL_3, LEVEL_6 } from "../../../support/levels.ts";
import { CLUSTER, GENESIS } from "../fixtures.ts";
import { ADMINISTRATOR, identityOf } from "./identities.ts";
import { changesOf } from "./view-changes.ts";

const DAY_MS = 86_400_000;
const PREFIXES = [[""], ["a"], ["a/", "b/"], ["b", "n/"], []];

export const idOf = (identity: Identity): Digest => clientIdOf(nodeCrypto, identity);

const STRANGER = identityOf("stranger");
/** Clients that get their rights by statements. */
export const GRANTED = Array.from({ length: 8 }, (_, at) => identityOf(`client ${at}`));

/** The types that level 2 knows, without RECONFIGURE. */
const TYPES = [
  ...([
    "grant",
    "grant",
    "grant",
    "revoke",
    "list",
    "invite",
    "upgrade",
    "limit",
    "history",
    "history",
    "history",
  ] as const),
];
/** The types that level 3 knows, without RECONFIGURE. */
const TYPES_OF_LEVEL_3 = [...TYPES, "encryption", "encryption"] as const;
const TYPES_OF_LEVEL_6 = [...TYPES_OF_LEVEL_3, "name", "name"] as const;

function signedBy({ signKey, signSeed }: Identity, statement: Statement): Uint8Array {
  const signers = [{ signKey, sign: nodeCrypto.signer(signSeed) }];
  return Uint8Array.from(encodeSignedStatement(signStatement(CLUSTER, statement, signers)));
}

export class Statements {
  readonly #random: Random;
  /** The number of view changes so far, which selects the next one. */
  #changes: number;
  #number = 0;
  #last: Uint8Array = new Uint8Array(1);

  constructor(random: Random, seed: number) {
    this.#random = random;
    this.#changes = 3 * seed;
  }

  /**
   * A statement as the command of a request. Some are old, late, signed by a stranger, changed, or of a type of a later
   * level.
   */
  next(at: { readonly level: number; readonly nowMs: number }): Uint8Array {
    const random = this.#random;
    const type = random.pick(at.level >= LEVEL_6 ? TYPES_OF_LEVEL_6 : at.level >= LEVEL_3 ? TYPES_OF_LEVEL_3 : TYPES);
    if (random.chance(0.08)) return this.#last;
    const body = random.chance(0.04) ? utf8("no body") : this.#body(type, at);
    const signed = this.#signed(type, body, at.nowMs);
    if (random.chance(0.05)) signed[0] = random.pick([0, 9, 10, 255]);
    this.#last = signed;
    return signed;
  }

  upgrade(level: number, nowMs: number): Uint8Array {
    return this.valid({ type: "upgrade", body: encodeUpgrade(level) }, nowMs);
  }

  /** With the right signer, number and expiry. */
  valid({ type, body }: Pick<Statement, "type" | "body">, nowMs: number, ageMs = 0): Uint8Array {
    this.#number = Math.max(this.#number + 1, nowMs * 1_000);
    return signedBy(ADMINISTRATOR, { type, number: this.#number - ageMs * 1_000, notAfterMs: nowMs + 1_000, body });
  }

  setAdministrators(view: View, keys: Uint8Array[], at: { instance: number; nowMs: number }): Uint8Array {
    const change = { type: "administrators", keys, threshold: 1 } as const;
    const made = changedView(nodeCrypto, view, { change, instance: at.instance });
    const resulting = "view" in made ? made.view.digest : GENESIS;
    const body = encodeReconfiguration({ expected: view.digest, resulting, change });
    return this.valid({ type: "reconfigure", body }, at.nowMs);
  }

  /** A RECONFIGURE. Its change may be impossible. */
  reconfigure(view: View, at: { readonly instance: number; readonly nowMs: number }): Uint8Array {
    const random = this.#random;
    if (random.chance(0.05)) return this.#signed("reconfigure", new Uint8Array(random.pick([9, 9_000])), at.nowMs);
    const changes = changesOf(view, at.instance);
    const change = changes[this.#changes % changes.length] as Change;
    this.#changes += 1;
    const made = changedView(nodeCrypto, view, { change, instance: at.instance });
    const resulting = "view" in made && random.chance(0.95) ? made.view.digest : GENESIS;
    const expected = random.chance(0.95) ? view.digest : GENESIS;
    return this.#signed("reconfigure", encodeReconfiguration({ expected, resulting, change }), at.nowMs);
  }

  #signed(type: StatementType, body: Uint8Array, nowMs: number): Uint8Array {
    const random = this.#random;
    const newer = Math.max(this.#number + 1, nowMs * 1_000);
    const number = random.chance(0.9) ? newer : random.pick([this.#number, 1, newer + 4e9]);
    if (number === newer) this.#number = newer;
    const notAfterMs = nowMs + (random.chance(0.95) ? 1_000 : -1);
    return signedBy(random.chance(0.95) ? ADMINISTRATOR : STRANGER, { type, number, notAfterMs, body });
  }

  #body(type: (typeof TYPES_OF_LEVEL_6)[number], { level, nowMs }: { level: number; nowMs: number }): Uint8Array {
    const random = this.#random;
    const client = random.pick(GRANTED);
    switch (type) {
      case "grant": {
        const expiresMs = random.chance(0.5) ? 0 : nowMs + random.pick([0, 2_000, 20_000, 40 * DAY_MS]);
        const [read, write] = [random.pick(PREFIXES), random.pick(PREFIXES)];
        return encodeGrant({ keys: publicKeysBytes(client), expiresMs, read, write });
      }
      case "revoke":
        return encodeRevocation(idOf(client));
      case "list":
        return encodeListing(random.chance(0.5) ? null : idOf(client));
      case "invite":
        return utf8("an invitation");
      case "upgrade":
        return encodeUpgrade(level + random.below(2));
      case "limit":
        return encodeClientLimit(random.pick([0, 3, 5, 6, 8, 10]));
      case "history": {
        const changes = random.pick([0, 20, 300, 1_000_000, 100_000_001]);
        return encodeRetention({
          seconds: random.pick([0, 10, 60, 3_600]),
          changes,
          bytes: random.pick([500, 1e5, 1e9]),
        });
      }
      case "name":
        return encodeNaming({ key: client.signKey, name: random.pick(["", "alice", "bob/app", "No name"]) });
      case "encryption":
        return random.chance(0.1) ? Uint8Array.of(2) : encodeClientEncryption(random.chance(0.5));
    }
  }
}
