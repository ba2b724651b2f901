/** Batches with an UPGRADE (protocol section 9). */
import { describe, expect, test } from "vitest";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { holdsUpgrade } from "../../../../protocol/ordering/batch.ts";
import { request } from "../../service/fixtures.ts";
import { batchOf, statement, upgrade } from "../../service/upgrade-fixture.ts";

const NOTHING = new Uint8Array(0);

describe("9.2: the header of an UPGRADE batch", () => {
  test("an UPGRADE batch exposes its target level; an ordinary batch has none", () => {
    expect(batchOf(1, [upgrade(7)], true).upgrade).toBe(7);
    expect(batchOf(1, [request()]).upgrade).toBeUndefined();
  });

  test.each([
    ["no request", []],
    ["a client request", [request()]],
    ["a different admin statement", [statement("list", NOTHING)]],
    ["an UPGRADE plus another request", [upgrade(1), request()]],
    ["an UPGRADE without a level", [statement("upgrade", NOTHING)]],
    ["an UPGRADE with a trailing byte", [statement("upgrade", Uint8Array.of(0, 0, 0, 1, 0))]],
  ])("rejects a batch marked as UPGRADE that contains %s", (_what, requests) => {
    expect(() => batchOf(1, requests, true)).toThrow("BATCH_UPGRADE");
  });

  test("an UPGRADE in an unmarked batch sets no level and may share the batch with other requests", () => {
    const batch = batchOf(1, [upgrade(1), request()]);
    expect(batch.upgrade).toBeUndefined();
    expect(batch.requests).toHaveLength(2);
  });

  test("holdsUpgrade recognises an UPGRADE batch by its first four bytes alone", () => {
    const bytes = (text: string) => Buffer.from(text, "latin1");
    expect(["QBT1", "QBT2", "QBT2 and more", "QBT", ""].map((text) => holdsUpgrade(bytes(text)))).toEqual([
      false,
      true,
      true,
      false,
      false,
    ]);
  });

  test("encodes the level of an UPGRADE as four big-endian bytes", () => {
    expect([...encodeUpgrade(0x01020304)]).toEqual([1, 2, 3, 4]);
  });
});
