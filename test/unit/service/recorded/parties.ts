/**
 * Random requests for rules, quotas, added clients and space reports (level 7), and for what later levels add. The
 * rule of commands.ts applies, too.
 */

import { bytesOf, type Digest, EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { consentBytes, encodeAddedGrant } from "../../../../protocol/governance/added-clients.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { encodeNamedGrant, encodePartyRevocation } from "../../../../protocol/governance/party-access.ts";
import type { StatementType } from "../../../../protocol/ordering/administration.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { decodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { encodeSpaceReport } from "../../../../protocol/ordering/space-report.ts";
import { JOINT_WRITER } from "../../../../protocol/store/stamp.ts";
import { encodeStoreCommand, KEY_COUNT_TARGET, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import type { Random } from "../../../simulation/random.ts";
import { LEVEL_8, LEVEL_9, LEVEL_12, LEVEL_13 } from "../../../support/levels.ts";
import { ALICE, BOB, CAROL, CLUSTER } from "../fixtures.ts";
import { jointWrite, successor, type Writes } from "../rules/fixture.ts";
import type { Known } from "./commands.ts";
import { ADMINISTRATOR, identityOf } from "./identities.ts";
import { idOf } from "./statements.ts";

export interface Unsigned {
  readonly type: StatementType;
  readonly body: Uint8Array;
}

const BOBS_ADMINISTRATOR = identityOf("administrator of bob");
const APPS = [0, 1, 2, 3].map((at) => identityOf(`application ${at}`));
const KEYS = ["a/1", "a/2", "b/1", "b/2", "c/1", "n/1"];
const PARTIES = ["alice", "bob"];

export const PARTY_ADMINISTRATORS = [ADMINISTRATOR.signKey, BOBS_ADMINISTRATOR.signKey].sort(Buffer.compare);
/** CAROL has all rights, and no party. */
export const PARTY_CLIENTS: readonly Digest[] = [
  ALICE,
  ALICE,
  ALICE,
  BOB,
  BOB,
  BOB,
  CAROL,
  ...APPS.slice(0, 2).map(idOf),
];

const naming = (key: Uint8Array, name: string): Unsigned => ({ type: "name", body: encodeNaming({ key, name }) });

const applying = (writes: Writes): Unsigned => ({ type: "apply", body: jointWrite(writes) });

type App = (typeof APPS)[number];

const addedBy = (parent: Digest, app: App) => ({
  name: `${parent === BOB ? "bob" : "alice"}/app`,
  consent: nodeCrypto.signer(app.signSeed)(consentBytes({ cluster: CLUSTER, parent })),
});

export const FOUNDING: readonly Unsigned[] = [
  naming(ADMINISTRATOR.signKey, "alice"),
  naming(bytesOf(ALICE), "alice"),
  naming(BOBS_ADMINISTRATOR.signKey, "bob"),
  naming(bytesOf(BOB), "bob"),
  applying({ ".quorate/rule/a/": "owned shared", ".quorate/rule/b/": "append", ".quorate/rule/c/": "joint" }),
];

export class Parties {
  readonly #random: Random;
  #reports = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  statement(level: number): Unsigned {
    const random = this.#random;
    if (level >= LEVEL_13 && random.chance(0.7)) return this.#statementOfLevel13();
    if (level >= LEVEL_8 && random.chance(0.3)) return this.#statementOfLevel8();
    if (random.chance(0.04)) return { type: "revoke", body: encodePartyRevocation({ party: "bob", except: null }) };
    if (random.chance(0.1)) return { type: "grant", body: encodeNamedGrant(this.#grant(APPS[3]), "bob/app") };
    if (random.chance(0.1)) return { type: "apply", body: encodeJointWrite({ type: "compact", revision: 1 }) };
    const rule = random.pick(["owned", "append shared", "joint", "no rule", null]);
    const quota = random.pick(["0", "7000", "100000000", "no quota", null]);
    return applying(
      random.pick<Writes>([
        { [`.quorate/rule/${random.pick(["n/", "n/", "a/1"])}`]: rule },
        { [`.quorate/quota/${random.pick([...PARTIES, "*"])}`]: quota },
        { [random.pick(KEYS)]: random.pick(["joint", null]) },
      ]),
    );
  }

  /** In the order of execution, each with the time by which it is backdated. */
  statementsOfLevel10({ revision }: Known): [Unsigned, number][] {
    const random = this.#random;
    const app = random.pick(APPS);
    const ageMs = random.pick([0, 1, 600_000]);
    return random.pick<[Unsigned, number][]>([
      [[naming(bytesOf(JOINT_WRITER), random.pick(["alice", ""])), 0]],
      [[{ type: "apply", body: encodeJointWrite({ type: "compact", revision }) }, ageMs]],
      [
        [naming(bytesOf(idOf(app)), random.pick(["alice/app", "bob/app"])), 0],
        [{ type: "grant", body: encodeNamedGrant(this.#grant(app), "bob/app") }, ageMs],
      ],
    ]);
  }

  /** Bob leaves and returns by the name of his administrator. */
  #statementOfLevel8(): Unsigned {
    const random = this.#random;
    if (random.chance(0.3)) return naming(BOBS_ADMINISTRATOR.signKey, random.pick(["bob", "robert"]));
    return applying(successor(random.pick(PARTIES), random.pick([...PARTIES, "no party", null])));
  }

  #statementOfLevel13(): Unsigned {
    const random = this.#random;
    return applying({
      ".quorate/rule/f/": random.pick(["owned per-folder shared", "append per-folder shared"]),
      ".quorate/rule/l/": random.pick(["append numbered shared", "append numbered shared", "append shared"]),
    });
  }

  #commandOfLevel8(client: Digest, { revision }: Known): StoreCommand {
    const random = this.#random;
    const id = Uint8Array.of(0, 0, 0, 0, 0, 0, 8, 1 + random.below(2));
    const count = { target: KEY_COUNT_TARGET, relation: random.below(4), number: random.below(3), bytes: EMPTY };
    const mark = Math.max(0, revision - random.below(20));
    if (random.chance(0.02)) return { type: "revokeClient", client: bytesOf(client === BOB ? ALICE : BOB) };
    return random.pick<StoreCommand>([
      { type: "compactionMark" },
      { type: "markCompaction", mark, revision: mark },
      { type: "txn", conditions: [{ from: utf8("a/"), to: utf8("b/"), ...count }], success: [], failure: [] },
      { type: "grantLease", id, seconds: 30 },
      { type: "set", key: utf8(random.pick(KEYS)), value: utf8("leased"), lease: id, ifRevision: null },
      { type: "revokeLease", id },
    ]);
  }

  #commandOfLevel9({ revision, leases }: Known): StoreCommand {
    const random = this.#random;
    const key = utf8(random.pick([...KEYS, "n/1", "n/2"]));
    const page = { from: utf8("a"), to: null, revision, limit: random.pick([1, 100]), keysOnly: random.chance(0.5) };
    return random.pick<StoreCommand>([
      { type: "shareLease", seconds: random.pick([0, 5, 60, 3_600]) },
      { type: "set", key, value: utf8("expiring"), lease: leases.at(-1) ?? EMPTY, ifRevision: null },
      { type: "timeLeft", key, revision },
      { type: "childrenAt", ...page, prefixBytes: random.below(3), delimiter: utf8("/") },
      { type: "inheritance" },
    ]);
  }

  /** The keys are named after the chosen id. */
  #commandOfLevel12({ revision, leases }: Known): StoreCommand {
    const random = this.#random;
    const id = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1 + random.below(2));
    const key = utf8(`${random.pick(["a", "b", "n", "n"])}/${id.at(-1)}`);
    const set = (lease: Uint8Array) => ({ type: "set", key, value: EMPTY, lease, ifRevision: null }) as const;
    const newest = leases.at(-1) ?? id;
    return random.pick<StoreCommand>([
      { type: "grantLease", id, seconds: 600 },
      { type: "grantLease", id, seconds: 5 },
      set(id),
      set(id),
      set(EMPTY),
      { type: "delete", key, ifRevision: null },
      { type: "revokeLeaseAt", id, revision: random.pick([0, 0, revision]) },
      { type: "shareLease", seconds: 3_600 },
      { type: "keepLeases", ids: [newest] },
      { type: "revokeLease", id: newest },
    ]);
  }

  /** `f/` has a per-folder rule, and `l/` mostly a numbered one. */
  #commandOfLevel13(client: Digest, { leases }: Known): StoreCommand {
    const random = this.#random;
    const key = utf8(random.pick(["f/p", "f/p", "f/p/1", "f/q", "f/q/1", "l/1", "n/1", "n/2"]));
    const lease = random.chance(0.85) ? EMPTY : (leases.at(-1) ?? EMPTY);
    const value = utf8(random.pick(["7", "-1", "text"]));
    const append = { type: "append", prefix: utf8(random.pick(["l/", "l/", "f/p/", "n/"])), value, lease } as const;
    const [min, max] = [random.pick([null, null, 0n]), random.pick([null, null, 8n])];
    const increment = {
      type: "increment",
      key,
      by: random.pick([1n, 5n, -3n, 2n ** 63n - 1n]),
      min,
      max,
      lease,
    } as const;
    const set = { type: "set", key, value, lease, ifRevision: null } as const;
    const operations = Array.from({ length: 3 }, () => encodeStoreCommand(random.pick([append, increment, set])));
    const grant = encodeAddedGrant(this.#grant(APPS[2]), ["c/"]);
    return random.pick<StoreCommand>([
      ...[append, append, increment, increment, increment, set, set, set],
      { type: "delete", key, ifRevision: null },
      { type: "txn", conditions: [], success: operations, failure: [] },
      { type: "addClient", grant, ...addedBy(client, APPS[2] as App) },
    ]);
  }

  command(client: Digest, level: number, known: Known): StoreCommand {
    const random = this.#random;
    if (level >= LEVEL_13 && random.chance(0.6)) return this.#commandOfLevel13(client, known);
    if (level >= LEVEL_12 && random.chance(0.4)) return this.#commandOfLevel12(known);
    if (level >= LEVEL_9 && random.chance(0.35)) return this.#commandOfLevel9(known);
    if (level >= LEVEL_8 && random.chance(0.4)) return this.#commandOfLevel8(client, known);
    const [key, app] = [random.pick(KEYS), random.pick(APPS)];
    const put = (name: string, value: string) =>
      ({ type: "set", key: utf8(name), value: utf8(value), lease: EMPTY, ifRevision: null }) as const;
    if (random.chance(0.45)) return put(key, "v".repeat(random.pick([1, 1, 1, 2_000])));
    return random.pick<StoreCommand>([
      { type: "delete", key: utf8(key), ifRevision: null },
      { type: "deleteRange", from: utf8("a"), to: utf8("b") },
      put(`.quorate/offer/${key}`, random.pick(PARTIES)),
      { type: "grantLease", id: null, seconds: 5 },
      { type: "whoami" },
      { type: "rules" },
      { type: "addClient", grant: this.#grant(app), ...addedBy(client, app) },
      random.chance(0.3) ? { type: "revokeClient", client: bytesOf(idOf(app)) } : { type: "whoami" },
    ]);
  }

  /** Two of four members are enough for a refusal. */
  spaceReports(shortage: number): Request[] {
    const sequence = ++this.#reports;
    return [1, 2].map((id) => {
      const client = idOf(identityOf(`member ${id}`));
      return decodeRequest(nodeCrypto, encodeSpaceReport({ cluster: CLUSTER, client, sequence, shortage }));
    });
  }

  #grant(app = APPS[0] as App): Uint8Array {
    const write = this.#random.pick([[""], ["a/"], ["b/", "n/"]]);
    return encodeGrant({ keys: publicKeysBytes(app), expiresMs: 0, read: [""], write });
  }
}
