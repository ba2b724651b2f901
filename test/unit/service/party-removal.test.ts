/** The REVOKE of a party and the GRANT with a name (protocol section 11, "Removing a party"). */
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { type Identity, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import {
  encodeNamedGrant,
  encodePartyRevocation,
  partyRevocationIn,
} from "../../../protocol/governance/party-access.ts";
import { RECORD_LIMITS } from "../../../protocol/governance/record.ts";
import type { Statement } from "../../../protocol/ordering/administration.ts";
import { ALICE } from "./fixtures.ts";
import { Governed, granting, idOf, limiting, naming, step, upgrading } from "./record-fixture.ts";
import { NOW } from "./upgrade-fixture.ts";

const [APP, OTHER] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto)];

const removing = (number: number, party = "dave", except: string | null = null): Statement =>
  step("revoke", number, encodePartyRevocation({ party, except }));
const grantingAs = (number: number, client: Identity, name: string): Statement =>
  step("grant", number, encodeNamedGrant(granting(number, client).body, name));

function orders(statements: readonly Statement[]): Statement[][] {
  if (statements.length === 0) return [[]];
  return statements.flatMap((first, at) => orders(statements.toSpliced(at, 1)).map((rest) => [first, ...rest]));
}

function restartedAfter(statements: readonly Statement[]): Governed {
  const replica = new Governed({ level: 7 });
  for (const statement of statements) {
    replica.order(statement);
    replica.restart();
  }
  return replica;
}

describe("removing a party with REVOKE", () => {
  test("revokes all of the party's clients, including one from the cluster file, and no others", () => {
    const replica = restartedAfter([naming(1, ALICE, "dave"), grantingAs(1, OTHER, "daveson"), granting(1, APP)]);
    const clients = Array.from({ length: 33 }, () => newIdentity(nodeCrypto));
    replica.order(...clients.map((client, at) => grantingAs(1, client, `dave/${at}`)), removing(2));
    expect([...clients, APP, OTHER].filter((client) => replica.reads(client))).toEqual([APP, OTHER]);
    expect(replica.executor.governed.grants.rightsOf(ALICE, NOW)).toBeNull();
  });

  test.each([
    ["a GRANT that names the client", [grantingAs(20, APP, "dave/app")]],
    [
      "a GRANT that names the client, followed by a NAME",
      [grantingAs(20, APP, "dave/app"), naming(21, idOf(APP), "dave/app")],
    ],
    ["an older release's separate GRANT and NAME", [granting(20, APP), naming(21, idOf(APP), "dave/app")]],
  ])("leaves its client no rights from %s, in any order of proposal and execution", (_, pending) => {
    for (const statements of [10, 30].flatMap((number) => orders([...pending, removing(number)]))) {
      expect(restartedAfter(statements).reads(APP)).toBeNull();
    }
  });

  test("exempts only the new client of a party that replaces itself", () => {
    const all = [removing(10, "dave", idOf(APP)), grantingAs(11, APP, "dave"), grantingAs(11, OTHER, "dave")];
    for (const replica of orders(all).map(restartedAfter)) {
      expect([replica.reads(APP), replica.reads(OTHER)]).toEqual([["a/"], null]);
    }
  });

  test("allows the party to rejoin later, and a replay does not remove it again", () => {
    const replica = restartedAfter([removing(10), grantingAs((NOW + 500) * 1_000, APP, "dave")]);
    expect(replica.order(removing(10), removing(9), removing(9, "bob"))).toEqual(["executed", "overtaken", "executed"]);
    expect(replica.reads(APP)).toEqual(["a/"]);
  });

  test("still blocks pending grants to its clients after the removal was trimmed from the audit record", () => {
    const replica = new Governed({ level: 7 }, { limits: { record: { ...RECORD_LIMITS, entriesMax: 1 } } });
    expect(replica.order(removing(10), limiting(11, 50), grantingAs(20, APP, "dave")).at(-1)).toBe("overtaken");
  });

  test("accepts only valid party names", () => {
    expect(partyRevocationIn(removing(1, "d".repeat(32)))).toEqual({ party: "d".repeat(32), except: null });
    for (const party of ["", "d".repeat(33), "dave/app", "da\0ve", "dave\n"]) {
      expect(partyRevocationIn(removing(1, party))).toBeNull();
    }
  });
});

test.each([
  [9, "carol", "executed"],
  [10, "carol", "REFUSED"],
  [10, "", "REFUSED"],
  [10, "bob", "executed"],
])(
  "at level %d, a GRANT with the name bob after a later NAME %j is %s, and leaves that name",
  (level, name, result) => {
    const replica = new Governed({ level });
    expect(replica.order(naming(20, idOf(APP), name), grantingAs(10, APP, "bob"))).toEqual(["executed", result]);
    expect(replica.executor.governed.names.get(idOf(APP)) ?? "").toBe(name);
    expect(replica.reads(APP) ?? []).toEqual(result === "executed" ? ["a/"] : []);
  },
);

test("a REVOKE of a party and a GRANT with a name are refused at protocol level 6, and a replay at level 7 stays refused", () => {
  const replica = new Governed({ level: 6 });
  expect(replica.order(grantingAs(1, APP, "dave"), removing(10))).toEqual(["INVALID_ARGUMENT", "INVALID_ARGUMENT"]);
  expect(replica.order(removing(9, "bob"), step("revoke", 9, utf8("x")))).toEqual(["overtaken", "overtaken"]);
  expect(replica.order(upgrading(1, 7), removing(10), removing(11))).toEqual([
    "executed",
    "INVALID_ARGUMENT",
    "executed",
  ]);
});
