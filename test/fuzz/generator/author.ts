/** Writes the requests of clients, administrators and members, with numbers that the present state accepts. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { clientIdOf } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { consentBytes } from "../../../protocol/governance/added-clients.ts";
import { encodeSignedStatement, type Statement, signStatement } from "../../../protocol/ordering/administration.ts";
import { encodeRequest, type RequestKind, type ResolveTarget } from "../../../protocol/ordering/request.ts";
import { encodeSpaceReport, type Shortage } from "../../../protocol/ordering/space-report.ts";
import type { Executor } from "../../../server/service/executor.ts";
import { identityOf } from "../../unit/service/recorded/identities.ts";
import { administratorOf, FOUNDED, idOf, memberIdentity, PARTIES } from "./cast.ts";

const HOUR_MS = 3_600_000;

const consents = new Map<string, Uint8Array>();

export function consentOf({ child, parent }: { readonly child: string; readonly parent: string }): Uint8Array {
  const name = `${child} ${parent}`;
  const consent =
    consents.get(name) ??
    nodeCrypto.signer(identityOf(child).signSeed)(consentBytes({ cluster: FOUNDED.id, parent: idOf(parent) }));
  consents.set(name, consent);
  return consent;
}

export class Author {
  readonly #executor: Executor;
  #session = 0;
  #sequence = 0;
  #statementNumber = 0;
  /** False leaves the replies in the reply cache. */
  acknowledges = true;
  /** Unordered requests reuse this many numbers, so that a watch replaces an earlier one. */
  readSequences = 8;

  constructor(executor: Executor) {
    this.#executor = executor;
  }

  get last(): ResolveTarget {
    return { session: this.#session, sequence: this.#sequence };
  }

  get #nowMs(): number {
    return this.#executor.applied.timestampMs;
  }

  beginSession(): void {
    this.#session = Math.max(this.#session, this.#nowMs * 1_000) + 1;
    this.#sequence = 0;
  }

  request(client: Digest, kind: RequestKind, commands: readonly Uint8Array[]): Uint8Array {
    if (this.#session < (this.#nowMs - HOUR_MS) * 1_000) this.beginSession();
    const count = ++this.#sequence;
    const isRead = kind === "unordered";
    return encodeRequest({
      cluster: FOUNDED.id,
      client,
      session: this.#session,
      sequence: isRead ? 1 + (count % this.readSequences) : count,
      ackedBelow: this.acknowledges && !isRead ? count : 0,
      kind,
      deadlineMs: 0,
      commands,
    });
  }

  statement({ type, body }: Pick<Statement, "type" | "body">, signers = 1): Uint8Array {
    this.#statementNumber = Math.max(this.#statementNumber, this.#nowMs * 1_000) + 1;
    const statement = { type, body, number: this.#statementNumber, notAfterMs: this.#nowMs + 20_000 };
    const administrators = PARTIES.slice(0, signers)
      .map(administratorOf)
      .map(({ signKey, signSeed }) => ({ signKey, sign: nodeCrypto.signer(signSeed) }));
    const signed = signStatement(FOUNDED.id, statement, administrators);
    return this.request(idOf("administrator"), "administer", [encodeSignedStatement(signed)]);
  }

  spaceReport(member: number, shortage: Shortage): Uint8Array {
    const sequence = this.#executor.spaceReports.of(member).sequence + 1;
    const client = clientIdOf(nodeCrypto, memberIdentity(member));
    return encodeSpaceReport({ cluster: FOUNDED.id, client, sequence, shortage });
  }
}
