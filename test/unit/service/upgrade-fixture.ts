/** UPGRADEs of one administrator, as requests and as batches. */
import { expect } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import {
  encodeSignedStatement,
  encodeUpgrade,
  type Statement,
  type StatementType,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import { type Batch, decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { Bench, CLUSTER, request, viewWith } from "./fixtures.ts";

export const NOW = 1_700_000_000_000;
const { signKey, signSeed } = newIdentity(nodeCrypto);
export const VIEW = viewWith([signKey]);

export function statement(type: StatementType, body: Uint8Array, change: Partial<Statement> = {}): Request {
  const value: Statement = { type, number: NOW * 1000, notAfterMs: NOW + 1000, body, ...change };
  const signed = signStatement(CLUSTER, value, [{ signKey, sign: nodeCrypto.signer(signSeed) }]);
  return request({ kind: "administer", session: 77, commands: [encodeSignedStatement(signed)] });
}

export function upgrade(level: number, change: Partial<Statement> = {}): Request {
  return statement("upgrade", encodeUpgrade(level), { number: NOW * 1000 + level, ...change });
}

/** A batch that has been encoded and decoded again. */
export function batchOf(instance: number, requests: readonly Request[], upgrades = false): Batch {
  const bytes = requests.map((each) => each.bytes);
  return decodeBatch(nodeCrypto, encodeBatch({ instance, timestampMs: NOW, requests: bytes, upgrades }));
}

/** A replica whose level was raised to this one, step by step. */
export function benchAt(level: number): Bench {
  const at = new Bench({ view: VIEW });
  at.batch([], NOW);
  for (let next = 1; next <= level; next++) {
    const instance = at.executor.applied.instance + 1;
    at.executor.execute(batchOf(instance, [upgrade(next)], true), nodeCrypto.sha256(utf8(`level ${next}`)));
  }
  expect(at.executor.level).toBe(level);
  return at;
}
