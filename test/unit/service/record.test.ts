/** Subjects, the floor, the record and names at execution (protocol section 11). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { bytesOf, EMPTY, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { isName, NAMES_MAX, partyOf, shownName } from "../../../protocol/governance/names.ts";
import { decodeRecordEntry, RECORD_LIMITS } from "../../../protocol/governance/record.ts";
import { decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import { decodeListingPage } from "../../../protocol/ordering/grants.ts";
import { DEFAULT_RETENTION, encodeRetention } from "../../../protocol/ordering/settings.ts";
import { Names } from "../../../server/service/rights/names.ts";
import { numberName } from "../../../server/service/state.ts";
import { searched } from "../../support/soak.ts";
import { ALICE, BOB, dump } from "./fixtures.ts";
import {
  ADMINISTRATOR,
  Governed,
  granting,
  idOf,
  limiting,
  naming,
  outcomeOf,
  revoking,
  step,
  upgrading,
} from "./record-fixture.ts";
import { NOW } from "./upgrade-fixture.ts";

const [APP, OTHER] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto)];

const at = (level: number, record = {}) =>
  new Governed({ level }, { limits: { record: { ...RECORD_LIMITS, ...record } } });

function entriesOf({ executor }: Governed) {
  const { record } = executor.governed;
  return Array.from({ length: record.next - record.first }, (_, index) =>
    decodeRecordEntry(record.read(record.first + index)),
  );
}

function listedNumber(replica: Governed): number {
  const result = decodeAdministrationResult(replica.resultOf(step("list", 0, EMPTY)) ?? EMPTY);
  return result.type === "listed" ? decodeListingPage(result.page).number : -1;
}

describe("sequence numbers of administrator commands", () => {
  test("are independent for different subjects (clients, settings) at protocol level 6, unlike at level 5", () => {
    const steps = [limiting(40, 50), granting(30, APP), granting(20, OTHER)];
    expect(at(6).order(...steps, naming(10, idOf(APP), "a"), naming(10, BOB, "b"))).toEqual(Array(5).fill("executed"));
    expect(at(5).order(...steps)).toEqual(["executed", "overtaken", "overtaken"]);
  });

  test("must increase for the same subject (client or setting), or the command is refused as overtaken", () => {
    const replica = at(6);
    expect(replica.order(limiting(20, 50), limiting(20, 60), limiting(19, 70))).toEqual([
      "executed",
      "overtaken",
      "overtaken",
    ]);
    expect(replica.order(naming(9, BOB, "b"), naming(8, BOB, "c"))).toEqual(["executed", "overtaken"]);
    expect([replica.executor.governed.maxClients, replica.executor.governed.names.get(BOB)]).toEqual([50, "b"]);
  });

  test("give a replayed command its original result without executing it again", () => {
    const replica = at(6);
    replica.order(limiting(10, 50), limiting(20, 60));
    replica.restart();
    expect(outcomeOf(replica.executor.screening.lookup(replica.requestOf(limiting(10, 50)))?.result ?? null)).toBe(
      "executed",
    );
    expect(replica.order(limiting(10, 50), limiting(20, 60))).toEqual(["executed", "executed"]);
    expect([replica.executor.governed.maxClients, replica.executor.governed.record.next]).toEqual([60, 2]);
  });

  test("keep a delayed or replayed GRANT from undoing a later REVOKE", () => {
    const replica = at(6);
    replica.order(granting(10, APP), revoking(30, APP));
    replica.restart();
    expect(replica.order(granting(20, APP, "b/"), granting(10, APP))).toEqual(["overtaken", "executed"]);
    expect(replica.reads(APP)).toBeNull();
  });

  test("let a refused REVOKE still cancel an older GRANT in flight, and keep its result on replay", () => {
    const replica = at(6);
    expect(replica.order(revoking(20, APP), granting(10, APP))).toEqual(["INVALID_ARGUMENT", "overtaken"]);
    expect(replica.order(granting(30, APP), revoking(20, APP))).toEqual(["executed", "INVALID_ARGUMENT"]);
    expect(replica.reads(APP)).toEqual(["a/"]);
  });

  test("are not used up by a refused UPGRADE, a replica invitation or an expired command", () => {
    const replica = new Governed({ level: 6 }, { levelNewest: 8 });
    const late = { ...limiting(9, 50), notAfterMs: NOW - 1 };
    expect(replica.order(upgrading(8, 8), step("invite", 9, EMPTY), late)).toEqual([
      "REFUSED",
      "INVALID_ARGUMENT",
      "DEADLINE",
    ]);
    expect(replica.executor.governed.record.next).toBe(0);
    expect(replica.order(upgrading(7, 7), upgrading(8, 8))).toEqual(["executed", "executed"]);
  });

  test("let only executed or superseded commands skip consensus", () => {
    const replica = at(6);
    replica.order(granting(20, APP));
    const settled = [granting(20, APP), revoking(19, APP), granting(10, OTHER), revoking(21, APP)].map((statement) =>
      replica.executor.screening.settled(replica.requestOf(statement)),
    );
    expect(settled).toEqual([true, true, false, false]);
  });

  test("are reported by LIST as the highest so far, and the next one can be used for only one retention change", () => {
    const replica = at(6, { entriesMax: 1 });
    replica.order(granting(90, APP));
    expect(listedNumber(replica)).toBe(90);
    replica.order(granting(40, OTHER));
    expect(listedNumber(replica)).toBe(90);
    replica.restart();
    expect(listedNumber(replica)).toBe(90);
    const keeping = (seconds: number) => step("history", 91, encodeRetention({ ...DEFAULT_RETENTION, seconds }));
    expect(replica.order(keeping(7_000), keeping(8_000))).toEqual(["executed", "overtaken"]);
  });
});

describe("the minimum sequence number for administrator commands", () => {
  test("blocks commands from before the upgrade to protocol level 6, which is the audit record's first entry", () => {
    const replica = at(5);
    replica.order(granting(10, APP), revoking(20, APP));
    expect(replica.executor.governed.record.next).toBe(0);
    replica.order(upgrading(30, 6));
    replica.restart();
    expect(replica.order(granting(10, APP), granting(29, OTHER), upgrading(30, 6))).toEqual([
      "overtaken",
      "overtaken",
      "executed",
    ]);
    expect(replica.reads(APP)).toBeNull();
    expect(entriesOf(replica)).toMatchObject([{ instance: 3, statement: { type: "upgrade", number: 30 } }]);
  });

  test.each([
    ["entry", { entriesMax: 2 }],
    ["byte", { bytesMax: 400 }],
  ])("rises to the highest number trimmed from the audit record by its %s limit, and never falls", (_, limits) => {
    const replica = at(6, limits);
    replica.order(granting(10, APP), revoking(30, APP), naming(15, ALICE, "a"), naming(50, BOB, "b"), limiting(60, 9));
    expect(replica.executor.governed.record.first).toBe(3);
    expect(replica.executor.governed.statements.floor).toBe(30);
    replica.restart();
    expect(replica.order(granting(10, APP), granting(20, APP), revoking(30, APP))).toEqual([
      "overtaken",
      "overtaken",
      "executed",
    ]);
    expect(replica.reads(APP)).toBeNull();
    expect([...replica.store.keys()].filter((key) => key.startsWith("a"))).toHaveLength(2);
  });

  test("keeps an old GRANT refused when only the client's older entry is trimmed from the audit record", () => {
    const replica = at(6, { entriesMax: 2 });
    replica.order(granting(10, APP), revoking(30, APP), naming(15, BOB, "b"));
    expect(replica.order(granting(20, APP))).toEqual(["overtaken"]);
  });
});

describe("the audit record of administrator commands", () => {
  test("has the consensus instance, time, signatures and result of each command", () => {
    const replica = at(6);
    replica.order(granting(10, APP), step("list", 0, EMPTY), revoking(5, OTHER));
    replica.restart();
    const shown = entriesOf(replica).map(({ instance, timestampMs, statement, result }) => [
      instance,
      timestampMs,
      statement.type,
      statement.signatures.map(({ key }) => hex(key)),
      result.type,
    ]);
    const signers = [hex(ADMINISTRATOR.signKey)];
    expect(shown).toEqual([
      [1, NOW, "grant", signers, "executed"],
      [3, NOW, "revoke", signers, "refused"],
    ]);
    expect(replica.executor.heldBytes).toBeGreaterThan(400);
  });

  test("does not depend on when a replica restarts or flushes", async () => {
    const pool = [10, 20, 30].flatMap((number) => [
      granting(number, APP, `${number}`),
      revoking(number + 5, APP),
      naming(number, BOB, number === 20 ? "" : `n${number}`),
      limiting(number + 1, number),
    ]);
    const steps = fc.array(fc.tuple(fc.constantFrom(...pool), fc.boolean()), { minLength: 6, maxLength: 14 });
    const property = fc.property(steps, fc.integer({ min: 1, max: 4 }), (sent, entriesMax) => {
      const [steady, restarting] = [at(6, { entriesMax }), at(6, { entriesMax })];
      for (const [statement, restarts] of sent) {
        expect(restarting.order(statement)).toEqual(steady.order(statement));
        if (restarts) restarting.restart();
      }
      expect(listedNumber(restarting)).toBe(listedNumber(steady));
      steady.write();
      restarting.write();
      expect(dump(restarting.store)).toEqual(dump(steady.store));
    });
    await fc.assert(property, { numRuns: searched(50) });
  });

  test("is rejected as corrupt if it has a gap or exists below protocol level 6", () => {
    const replica = at(6);
    replica.order(limiting(1, 5), limiting(2, 6), limiting(3, 7));
    replica.restart();
    const [gap, early] = [new Map(replica.store), new Map(replica.store)];
    gap.delete(`a${numberName(1)}`);
    early.set("mlevel", Uint8Array.of(0, 0, 0, 5));
    for (const store of [gap, early])
      expect(() => new Governed({ level: 6 }, { store })).toThrow(/contains an invalid entry/);
  });
});

describe("names of client and administrator keys", () => {
  test("cannot be set below protocol level 6, where NAME is an unknown command", () => {
    const replica = at(5);
    const result = decodeAdministrationResult(replica.resultOf(naming(10, BOB, "b")) ?? EMPTY);
    expect(result).toEqual({ type: "refused", code: "INVALID_ARGUMENT", message: "the bytes are no statement" });
    expect(replica.executor.screening.takes(replica.requestOf(naming(10, BOB, "b")))).toBe(false);
    expect(listedNumber(replica)).toBe(0);
  });

  test("can be set, replaced and deleted", () => {
    const replica = at(6);
    replica.order(naming(1, BOB, "b"), naming(2, BOB, "bob/app"), naming(1, ALICE, "a"), naming(2, ALICE, ""));
    replica.restart();
    expect([...replica.executor.governed.names.all]).toEqual([[BOB, "bob/app"]]);
  });

  test.each([
    ["an uppercase letter", "Bob"],
    ["two slashes", "a/b/c"],
    ["a leading slash", "/a"],
    ["a trailing slash", "a/"],
    ["a space", "a b"],
    ["a newline", "a\n"],
    ["a terminal escape sequence", "\u001b[2J"],
    ["a non-ASCII letter", "ä"],
    ["33 characters", "a".repeat(33)],
    ["1,000 characters", "a".repeat(1_000)],
  ])("are refused if they have %s", (_, name) => {
    expect(isName(name)).toBe(false);
    expect(at(6).order(naming(1, BOB, name))).toEqual(["INVALID_ARGUMENT"]);
  });

  test("cannot be set by a NAME command with a truncated key", () => {
    expect(at(6).order(step("name", 1, utf8("bob")))).toEqual(["INVALID_ARGUMENT"]);
  });

  test("cannot be added at the maximum number of names, but can still be changed and deleted", () => {
    const names = new Names({ set: () => undefined, delete: () => undefined });
    const keyOf = (number: number): string => `${number}`.padStart(32);
    for (let number = 0; number < NAMES_MAX; number++) names.load(`n${keyOf(number)}`, utf8("a"));
    const change = (key: string, name: string): string => names.change(naming(1, key, name).body).type;
    expect([change(BOB, "b"), change(keyOf(1), "b"), change(keyOf(2), ""), change(BOB, "b")]).toEqual([
      "refused",
      "executed",
      "executed",
      "executed",
    ]);
  });

  test("are displayed with the first bytes of the key", () => {
    expect([shownName("bob/app", "7f3a09c1ff"), shownName(null, Uint8Array.of(1, 2, 3, 4, 5))]).toEqual([
      "bob/app (7f3a09c1)",
      "01020304",
    ]);
    expect([partyOf("bob/app"), partyOf("bob")]).toEqual(["bob", "bob"]);
  });
});

test("a cluster founded with grants, names and a client limit has the entries that administrator commands would write", () => {
  const grants = [{ keys: publicKeysBytes(APP), expiresMs: 0, read: ["a/"], write: [] }];
  const founded = new Governed({ level: 6, grants, names: [{ key: bytesOf(BOB), name: "b" }], maxClients: 7 });
  const ordered = at(6);
  ordered.order(granting(1, APP), naming(1, BOB, "b"), limiting(1, 7));
  ordered.write();
  expect(dump(founded.store)).toHaveLength(4);
  expect(dump(ordered.store)).toEqual(expect.arrayContaining(dump(founded.store)));
  expect([founded.reads(APP), founded.executor.governed.statements.floor]).toEqual([["a/"], null]);
});
