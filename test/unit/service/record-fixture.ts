/** Statements for the tests of subjects, names and the record, and an executor to run them on. */
import { bytesOf, EMPTY } from "../../../protocol/base/bytes.ts";
import { clientIdOf, type Identity, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../protocol/governance/names.ts";
import {
  decodeAdministrationResult,
  encodeSignedStatement,
  encodeUpgrade,
  type Statement,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import { encodeGrant, encodeRevocation } from "../../../protocol/ordering/grants.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { encodeClientLimit } from "../../../protocol/ordering/settings.ts";
import { type FirstState, foundingEntries } from "../../../server/service/administration/founding-entries.ts";
import { ALICE, Bench, type BenchOptions, CLUSTER, GENESIS, only, request, viewWith } from "./fixtures.ts";
import { batchOf, NOW } from "./upgrade-fixture.ts";

export const ADMINISTRATOR = newIdentity(nodeCrypto);

export const idOf = (client: Identity): string => clientIdOf(nodeCrypto, client);

export function step(type: Statement["type"], number: number, body: Uint8Array): Statement {
  return { type, number, notAfterMs: NOW + 1_000, body };
}

export const granting = (number: number, client: Identity, prefix = "a/"): Statement =>
  step("grant", number, encodeGrant({ keys: publicKeysBytes(client), expiresMs: 0, read: [prefix], write: [] }));
export const revoking = (number: number, client: Identity): Statement =>
  step("revoke", number, encodeRevocation(idOf(client)));
export const naming = (number: number, key: string, name: string): Statement =>
  step("name", number, encodeNaming({ key: bytesOf(key), name }));
export const limiting = (number: number, clients: number): Statement =>
  step("limit", number, encodeClientLimit(clients));
export const upgrading = (number: number, level: number): Statement => step("upgrade", number, encodeUpgrade(level));

/** `executed`, `overtaken`, or the code of a refusal. */
export function outcomeOf(result: Uint8Array | null): string {
  const decoded = decodeAdministrationResult(result ?? EMPTY);
  return decoded.type === "refused" ? decoded.code : decoded.type;
}

/** ALICE is a founding client. */
export class Governed extends Bench {
  readonly #cluster: string;
  readonly #administrator: Identity;

  constructor(
    first: FirstState,
    { administrator = ADMINISTRATOR, ...options }: BenchOptions & { administrator?: Identity } = {},
  ) {
    const store = new Map(foundingEntries(nodeCrypto, first));
    super({ clients: new Set([ALICE]), view: viewWith([administrator.signKey]), store, ...options });
    this.#cluster = options.cluster ?? CLUSTER;
    this.#administrator = administrator;
  }

  requestOf(statement: Statement): Request {
    const { signKey, signSeed } = this.#administrator;
    const signed = signStatement(this.#cluster, statement, [{ signKey, sign: nodeCrypto.signer(signSeed) }]);
    return request({ cluster: this.#cluster, kind: "administer", commands: [encodeSignedStatement(signed)] });
  }

  resultOf(statement: Statement): Uint8Array | null {
    const batch = batchOf(
      this.executor.applied.instance + 1,
      [this.requestOf(statement)],
      statement.type === "upgrade",
    );
    return only(this.executor.execute(batch, GENESIS).replies).result;
  }

  /** Executes each statement in its own batch. */
  order(...statements: Statement[]): string[] {
    return statements.map((statement) => outcomeOf(this.resultOf(statement)));
  }

  reads(client: Identity): readonly string[] | null {
    return this.executor.governed.grants.rightsOf(idOf(client), NOW)?.read ?? null;
  }
}
