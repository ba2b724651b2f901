/** Executing administrators' statements: signatures, replays and deadlines (protocol sections 2 and 7). */
import { describe, expect, test } from "vitest";
import { EMPTY, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { STATEMENT_AHEAD_MS_MAX } from "../../../protocol/base/limits.ts";
import { type Identity, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import {
  decodeAdministrationResult,
  encodeSignedStatement,
  type Statement,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import { encodeListing } from "../../../protocol/ordering/grants.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { ADMINISTRATION_KEY } from "../../../server/service/administration/administration.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { Reconfigured } from "../protocol/view-fixture.ts";
import { Bench, BOB, CAROL, CLUSTER, request, viewWith } from "./fixtures.ts";

const NOW = 1_700_000_000_000;

function administrator() {
  const { signKey, signSeed } = newIdentity(nodeCrypto);
  return { signKey, sign: nodeCrypto.signer(signSeed) };
}
const [ANN, BEN] = [administrator(), administrator()] as const;

/** The default type is never executed, so INVALID_ARGUMENT means that all earlier checks passed. */
function statement(
  change: Partial<Statement> = {},
  signers = [ANN],
  options: { sequence?: number; client?: string } = {},
) {
  const value: Statement = { type: "invite", number: NOW * 1000, notAfterMs: NOW + 1000, body: EMPTY, ...change };
  const commands = [encodeSignedStatement(signStatement(CLUSTER, value, signers))];
  return request({ kind: "administer", session: 77, commands, ...options });
}

function bench(threshold = 1): Bench {
  const made = new Bench({ view: viewWith([ANN.signKey, BEN.signKey], threshold) });
  made.batch([], NOW);
  return made;
}

const outcome = (reply: OrderedReply) => {
  expect(reply.status).toBe("OK");
  const result = decodeAdministrationResult(reply.result ?? EMPTY);
  return result.type === "refused" ? result.code : result.type;
};
const execute = (at: Bench, value: Request, timestampMs?: number) => outcome(at.one(value, timestampMs));

describe("a signed administrator command", () => {
  test("is rejected, without using up its sequence number, if it is garbage or lacks enough administrators' signatures", () => {
    const at = bench(2);
    expect(execute(at, statement({}, [administrator()]))).toBe("NOT_ADMINISTRATOR");
    expect(execute(at, statement())).toBe("NOT_ADMINISTRATOR");
    expect(execute(at, request({ kind: "administer", commands: [utf8("garbage")] }))).toBe("INVALID_ARGUMENT");
    at.write();
    expect(at.store.has(ADMINISTRATION_KEY)).toBe(false);
    expect(execute(at, statement({}, [ANN, BEN]))).toBe("INVALID_ARGUMENT");
    at.write();
    expect(at.store.has(ADMINISTRATION_KEY)).toBe(true);
  });

  test("opens no session and adds no client table entry for the submitting client", () => {
    const at = bench();
    at.one(statement({}, [ANN], { client: CAROL }));
    expect(at.executor.governed.clients).toBe(0);
  });
});

test("administrator commands are accepted only from the current view's administrators, not from a replaced key", () => {
  const world = new Reconfigured();
  const { cluster, genesis } = world;
  const at = new Bench({ cluster, view: genesis });
  at.batch([], 1_000);
  const before = world.administrators[0] as Identity;
  const after = newIdentity(nodeCrypto);
  const listedBy = ({ signKey, signSeed }: Identity): Request => {
    const value: Statement = { type: "list", number: 0, notAfterMs: 2_000, body: encodeListing(null) };
    const signed = signStatement(cluster, value, [{ signKey, sign: nodeCrypto.signer(signSeed) }]);
    return request({ cluster, kind: "administer", commands: [encodeSignedStatement(signed)] });
  };
  const judged = () => [before, after].map((identity) => execute(at, listedBy(identity)));
  expect(judged()).toEqual(["listed", "NOT_ADMINISTRATOR"]);
  const command = world.command(genesis, { type: "administrators", keys: [after.signKey], threshold: 1 });
  expect(execute(at, request({ cluster, kind: "administer", commands: [command] }))).toBe("executed");
  expect(judged()).toEqual(["NOT_ADMINISTRATOR", "listed"]);
  at.restart();
  expect(judged()).toEqual(["NOT_ADMINISTRATOR", "listed"]);
});

describe("replay protection for administrator commands", () => {
  test("returns the original result for a replay of the newest command, from any client and after a restart", () => {
    const at = bench();
    const first = at.one(statement());
    at.restart();
    const again = at.one(statement({}, [BEN], { client: BOB, sequence: 5 }));
    expect(hex(again.result ?? EMPTY)).toBe(hex(first.result ?? utf8("-")));
    const known = at.executor.screening.lookup(statement());
    expect(hex(known?.result ?? EMPTY)).toBe(hex(first.result ?? utf8("-")));
  });

  test("refuses a command whose sequence number is not above the last one, also after a restart", () => {
    const at = bench();
    at.one(statement({ number: 20 }));
    for (const number of [1, 19, 20]) {
      const other = statement({ number, body: utf8("other") });
      expect(execute(at, other)).toBe("overtaken");
      expect(at.executor.screening.lookup(other)).not.toBeNull();
    }
    at.restart();
    expect(execute(at, statement({ number: 20, body: utf8("other") }))).toBe("overtaken");
    expect(execute(at, statement({ number: 21 }))).toBe("INVALID_ARGUMENT");
    expect(execute(at, statement({ number: 20 }))).toBe("overtaken");
  });
});

describe("an administrator command with time limits", () => {
  test("is rejected after its expiry time, but not at exactly that time", () => {
    const at = bench();
    expect(execute(at, statement({ notAfterMs: NOW - 1 }))).toBe("DEADLINE");
    expect(at.executor.screening.lookup(statement({ notAfterMs: NOW - 1 }))).toBeNull();
    expect(execute(at, statement({ notAfterMs: NOW }))).toBe("INVALID_ARGUMENT");
    // It has a stored result, which remains valid after the deadline.
    expect(at.executor.screening.lookup(statement({ notAfterMs: NOW }))).not.toBeNull();
  });

  test("does not use up a time-based sequence number far in the future, which would lock out later commands", () => {
    const at = bench();
    const ahead = (NOW + STATEMENT_AHEAD_MS_MAX) * 1000;
    at.one(statement({ number: ahead + 1, notAfterMs: NOW * 2 }));
    at.write();
    expect(at.store.has(ADMINISTRATION_KEY)).toBe(false);
    at.one(statement({ number: ahead, notAfterMs: NOW * 2 }));
    at.write();
    expect(at.store.has(ADMINISTRATION_KEY)).toBe(true);
  });
});

test("administrator commands produce the same stored state with and without restarts", () => {
  const run = (restarts: boolean): string => {
    const at = bench();
    for (const number of [5, 3, 9, 9]) {
      at.one(statement({ number }));
      if (restarts) at.restart();
    }
    at.write();
    return [...at.store]
      .map(([key, value]) => `${key}=${hex(value)}`)
      .sort()
      .join();
  };
  expect(run(true)).toBe(run(false));
});
