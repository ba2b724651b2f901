/** Requests of permitted clients, and statements that the administrator has signed, with fields at their boundaries. */
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../../protocol/base/errors.ts";
import { publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { changedView } from "../../../../protocol/membership/next-view.ts";
import { encodeReconfiguration } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeSignedStatement, type Statement, signStatement } from "../../../../protocol/ordering/administration.ts";
import { encodeGrant, encodeListing, encodeRevocation } from "../../../../protocol/ordering/grants.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { encodeClientLimit, encodeRetention } from "../../../../protocol/ordering/settings.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import {
  decodeStoreCommand,
  encodeStoreCommand,
  type StoreCommand,
} from "../../../../protocol/store/store-commands.ts";
import type { Random } from "../../../simulation/random.ts";
import { ALICE, BOB, CAROL, CLUSTER, GENESIS, request, resolve } from "../fixtures.ts";
import { Commands, type Known } from "../recorded/commands.ts";
import { ADMINISTRATOR } from "../recorded/identities.ts";
import { GRANTED, idOf } from "../recorded/statements.ts";
import { changesOf } from "../recorded/view-changes.ts";
import { atBoundaries, boundaryNumber } from "./boundaries.ts";

export const FOUNDERS = [ALICE, BOB, CAROL];
const CLIENTS = [...FOUNDERS, ...FOUNDERS, ...GRANTED.slice(0, 3).map(idOf)];
const SIGNERS = [{ signKey: ADMINISTRATOR.signKey, sign: nodeCrypto.signer(ADMINISTRATOR.signSeed) }];
const SHARE = 0.15;

export class Inputs {
  readonly #random: Random;
  readonly #known: Known;
  readonly #commands: Commands;
  readonly #sessions = new Map<string, { session: number; sequence: number }>();
  #statements = 0;

  constructor(random: Random, known: Known) {
    this.#random = random;
    this.#known = known;
    this.#commands = new Commands(random, known);
  }

  /** Null if the fields have no encoding, so that no replica could receive them. */
  request(at: { level: number; nowMs: number; kind?: "unordered" }): Request | null {
    const random = this.#random;
    const client = random.pick(CLIENTS);
    const known = random.chance(0.85) ? this.#sessions.get(client) : undefined;
    const own = known ?? { session: at.nowMs * 1000 + random.below(1000), sequence: 0 };
    this.#sessions.set(client, own);
    const usual = { session: own.session, sequence: ++own.sequence, deadlineMs: 0 };
    const fields = atBoundaries(random, usual, SHARE / 2);
    const ackedBelow = random.pick([0, fields.sequence, Math.min(fields.sequence, boundaryNumber(random))]);
    const options = { client, ackedBelow, ...fields };
    if (!at.kind && random.chance(0.1)) {
      return encodable(() => resolve(atBoundaries(random, { ...own, sequence: random.below(9) }, 0.4), options));
    }
    const commands = Array.from({ length: 1 + random.below(4) }, () => this.#command(at.level));
    return encodable(() => request({ ...options, kind: at.kind ?? "ordered", commands }));
  }

  statement(nowMs: number): Request | null {
    const random = this.#random;
    const client = random.pick(GRANTED.slice(0, 3));
    const odd = <T>(value: T) => atBoundaries(random, value, 2 * SHARE);
    const rights = { expiresMs: random.pick([0, nowMs + 20_000]), read: [""], write: [random.pick(["", "a"])] };
    const bodies = {
      grant: () => encodeGrant({ keys: publicKeysBytes(client), ...odd(rights) }),
      revoke: () => encodeRevocation(idOf(client)),
      list: () => encodeListing(random.pick([null, idOf(client)])),
      limit: () => encodeClientLimit(odd(2 + random.below(3))),
      history: () => encodeRetention(odd({ seconds: 60, changes: 10_000, bytes: 2 ** 24 })),
      name: () => encodeNaming({ key: client.signKey, name: odd("alice/app") }),
    };
    const type = random.pick(["grant", ...Object.keys(bodies)] as (keyof typeof bodies)[]);
    return encodable(() =>
      this.signed({ type, body: bodies[type](), ...atBoundaries(random, this.times(nowMs), SHARE) }),
    );
  }

  reconfiguration(view: View, at: { instance: number; nowMs: number }): Request | null {
    const change = atBoundaries(this.#random, this.#random.pick(changesOf(view, at.instance)), SHARE);
    return encodable(() => {
      const made = changedView(nodeCrypto, view, { change, instance: at.instance });
      const resulting = "view" in made ? made.view.digest : GENESIS;
      const body = encodeReconfiguration({ expected: view.digest, resulting, change });
      return this.signed({ type: "reconfigure", body, ...this.times(at.nowMs) });
    });
  }

  times(nowMs: number): Pick<Statement, "number" | "notAfterMs"> {
    return { number: nowMs * 1000 + ++this.#statements, notAfterMs: nowMs + 1000 };
  }

  signed(statement: Statement): Request {
    const commands = [Uint8Array.from(encodeSignedStatement(signStatement(CLUSTER, statement, SIGNERS)))];
    return request({ client: BOB, session: 5, sequence: this.#statements, kind: "administer", commands });
  }

  #command(level: number): Uint8Array {
    const random = this.#random;
    if (random.chance(0.9)) return this.#changed(this.#commands.next(level));
    const { revision, leases } = this.#known;
    const key = utf8("a");
    const ofLevel6: StoreCommand[] = [
      { type: "raiseRevision", revision: revision + 1 },
      { type: "now" },
      { type: "name", client: new Uint8Array(32) },
      { type: "revokeLeaseOf", id: leases.at(-1) ?? utf8("lease--1"), owner: new Uint8Array(32) },
      { type: "stamped", command: { type: "getAt", key, revision } },
      { type: "stamped", command: { type: "versions", key, below: 0, limit: 0, keysOnly: false } },
    ];
    return this.#changed(encodeStoreCommand(random.pick(ofLevel6)));
  }

  #changed(bytes: Uint8Array): Uint8Array {
    const command = decoded(() => decodeStoreCommand(bytes));
    if (isRejection(command)) return bytes;
    const made = atBoundaries(this.#random, command, SHARE);
    if (made.type === "txn" && command.type === "txn") {
      made.success = command.success.map((operation) => this.#changed(operation));
      made.failure = command.failure.map((operation) => this.#changed(operation));
    }
    return encodable(() => Uint8Array.from(encodeStoreCommand(made))) ?? bytes;
  }
}

/** Only for the sender's side: an encoder may refuse a value. */
function encodable<T>(make: () => T): T | null {
  try {
    return make();
  } catch {
    return null;
  }
}
