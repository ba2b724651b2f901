/** Administrator statements: encoding, required signatures and type detection (protocol sections 2, 7). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { concat, type Digest, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { isRejection, Malformed } from "../../../../protocol/base/errors.ts";
import { BATCH_STATEMENTS_MAX } from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  type SignedStatement,
  STATEMENT_TYPES,
  type Statement,
  signStatement,
  statementChecks,
  statementTypeOf,
} from "../../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { searched } from "../../../support/soak.ts";
import { malformedOr, mutationsOf } from "../mutated-bytes.ts";

const CLUSTER = nodeCrypto.sha256(utf8("a cluster"));
const OTHER = nodeCrypto.sha256(utf8("another cluster"));

function administrator() {
  const { signKey, signSeed } = newIdentity(nodeCrypto);
  return { signKey, sign: nodeCrypto.signer(signSeed) };
}
const [ANN, BEN, STRANGER] = [administrator(), administrator(), administrator()] as const;

const statement: Statement = { type: "grant", number: 7, notAfterMs: 1000, body: utf8("body") };

/** True if the signers meet the threshold and all signatures verify. */
function holds(signed: SignedStatement, threshold = 1, cluster: Digest = CLUSTER): boolean {
  const checks = statementChecks(cluster, signed, { keys: [ANN.signKey, BEN.signKey], threshold });
  if (isRejection(checks)) return false;
  return checks.every((check) => nodeCrypto.verify(check.publicKey, check.statement, check.signature));
}

const anyStatement = fc.record({
  type: fc.constantFrom(...STATEMENT_TYPES),
  number: fc.maxSafeNat(),
  notAfterMs: fc.maxSafeNat(),
  body: fc.uint8Array({ maxLength: 300 }),
});
const anySigned = fc
  .tuple(
    anyStatement,
    fc.uniqueArray(fc.uint8Array({ minLength: 32, maxLength: 32 }), { minLength: 1, maxLength: 16, selector: hex }),
  )
  .map(([value, keys]): SignedStatement => {
    const sorted = keys.sort((a, b) => Buffer.compare(a, b)).filter((key) => key.some((byte) => byte !== 0));
    const signers = sorted.length > 0 ? sorted : [new Uint8Array(32).fill(1)];
    return { ...value, signatures: signers.map((key) => ({ key, signature: new Uint8Array(64).fill(key[0] ?? 0) })) };
  });

describe("the encoding of a signed administrator command", () => {
  test("round-trips, and its first byte identifies the command type", async () => {
    await fc.assert(
      fc.property(anySigned, (signed) => {
        const bytes = encodeSignedStatement(signed);
        const decoded = decodeSignedStatement(bytes);
        expect(hex(encodeSignedStatement(decoded))).toBe(hex(bytes));
        expect([decoded.type, decoded.number, decoded.notAfterMs]).toEqual([
          signed.type,
          signed.number,
          signed.notAfterMs,
        ]);
        expect(bytes[0]).toBe(1 + STATEMENT_TYPES.indexOf(signed.type));
        expect(statementTypeOf({ kind: "administer", commands: [bytes] })).toBe(signed.type);
        expect(statementTypeOf({ kind: "ordered", commands: [bytes] })).toBeNull();
      }),
    );
  });

  test("throws Malformed for random or mutated bytes unless they re-encode to themselves", async () => {
    const inputs = fc.oneof(fc.uint8Array({ maxLength: 400 }), mutationsOf(anySigned.map(encodeSignedStatement)));
    const outcomes = new Set<string>();
    await fc.assert(
      fc.property(inputs, (bytes) => {
        const decoded = malformedOr(() => decodeSignedStatement(bytes));
        outcomes.add(decoded === "malformed" ? decoded : "decoded");
        if (decoded !== "malformed") expect(hex(encodeSignedStatement(decoded))).toBe(hex(bytes));
      }),
      { numRuns: searched(1_000) },
    );
    expect(outcomes).toEqual(new Set(["decoded", "malformed"]));
  });

  test("keeps the order of command types fixed, because it determines their type bytes", () => {
    const first = ["reconfigure", "grant", "revoke", "list", "invite", "upgrade", "limit", "history", "encryption"];
    expect(STATEMENT_TYPES).toEqual([...first, "name", "move", "apply"]);
  });

  test("rejects duplicate signers, unsorted signers, no signers and trailing bytes", () => {
    const { signatures } = signStatement(CLUSTER, statement, [ANN, BEN]);
    const [first, second] = signatures as [SignedStatement["signatures"][0], SignedStatement["signatures"][0]];
    for (const wrong of [[first, first], [second, first], []]) {
      const bytes = encodeSignedStatement({ ...statement, signatures: wrong });
      expect(() => decodeSignedStatement(bytes)).toThrow(Malformed);
    }
    expect(() =>
      decodeSignedStatement(concat([encodeSignedStatement({ ...statement, signatures }), utf8("x")])),
    ).toThrow(Malformed);
  });
});

describe("the signature check of an administrator command", () => {
  test("accepts an administrator's signature only for the exact command and cluster that were signed", () => {
    const signed = signStatement(CLUSTER, statement, [ANN]);
    expect(holds(signed)).toBe(true);
    expect(holds(signed, 1, OTHER)).toBe(false);
    for (const change of [{ type: "revoke" }, { number: 8 }, { notAfterMs: 1001 }, { body: utf8("bodY") }] as const) {
      expect(holds({ ...signed, ...change })).toBe(false);
    }
  });

  test("counts distinct administrators towards the threshold, and rejects unknown signers and bad signatures", () => {
    expect(holds(signStatement(CLUSTER, statement, [ANN]), 2)).toBe(false);
    expect(holds(signStatement(CLUSTER, statement, [ANN, ANN]), 2)).toBe(false);
    expect(holds(signStatement(CLUSTER, statement, [BEN, ANN]), 2)).toBe(true);
    expect(holds(signStatement(CLUSTER, statement, [STRANGER]))).toBe(false);
    expect(holds(signStatement(CLUSTER, statement, [ANN, STRANGER]))).toBe(false);
    const signed = signStatement(CLUSTER, statement, [ANN, BEN]);
    const [one, two] = signed.signatures as [SignedStatement["signatures"][0], SignedStatement["signatures"][0]];
    expect(holds({ ...signed, signatures: [one, { ...two, signature: one.signature }] })).toBe(false);
  });
});

function administer(sequence: number): Request {
  const commands = [encodeSignedStatement(signStatement(CLUSTER, statement, [ANN]))];
  const base = { cluster: CLUSTER, client: CLUSTER, session: 1, ackedBelow: 0, deadlineMs: 0 };
  return decodeRequest(nodeCrypto, encodeRequest({ ...base, sequence, kind: "administer", commands }));
}

test("the batch decoder rejects a batch with more than the maximum number of administrator commands", () => {
  const batch = (count: number) =>
    encodeBatch({
      instance: 1,
      timestampMs: 1,
      requests: Array.from({ length: count }, (_, index) => administer(index + 1).bytes),
    });
  expect(decodeBatch(nodeCrypto, batch(BATCH_STATEMENTS_MAX)).requests.length).toBe(BATCH_STATEMENTS_MAX);
  expect(() => decodeBatch(nodeCrypto, batch(BATCH_STATEMENTS_MAX + 1))).toThrow("BATCH_STATEMENTS");
});

test("the request decoder rejects an administrator request with more than one command", () => {
  const base = { cluster: CLUSTER, client: CLUSTER, session: 1, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const bytes = encodeRequest({ ...base, kind: "administer", commands: [utf8("a"), utf8("b")] });
  expect(() => decodeRequest(nodeCrypto, bytes)).toThrow("REQUEST_COMMANDS");
});
