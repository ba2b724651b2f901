/** Batches with an UPGRADE (protocol section 9). */
import { describe, expect, test } from "vitest";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { holdsUpgrade } from "../../../../protocol/ordering/batch.ts";
import { request } from "../../service/fixtures.ts";
import { batchOf, statement, upgrade } from "../../service/upgrade-fixture.ts";

const NOTHING = new Uint8Array(0);

describe("the batch format for protocol level upgrades", () => {
  test("exposes the target level of an UPGRADE batch, and none for an ordinary batch", () => {
    expect(batchOf(1, [upgrade(7)], true).upgrade).toBe(7);
    expect(batchOf(1, [request()]).upgrade).toBeUndefined();
  });

  test.each([
    ["no request", []],
    ["a client request", [request()]],
    ["a different administrator command", [statement("list", NOTHING)]],
    ["an UPGRADE plus another request", [upgrade(1), request()]],
    ["an UPGRADE without a level", [statement("upgrade", NOTHING)]],
    ["an UPGRADE with a trailing byte", [statement("upgrade", Uint8Array.of(0, 0, 0, 1, 0))]],
  ])("rejects a batch marked as UPGRADE that contains %s", (_what, requests) => {
    expect(() => batchOf(1, requests, true)).toThrow("BATCH_UPGRADE");
  });

  test("sets no level for an UPGRADE in a batch not marked as UPGRADE, and allows other requests in that batch", () => {
    const batch = batchOf(1, [upgrade(1), request()]);
    expect(batch.upgrade).toBeUndefined();
    expect(batch.requests).toHaveLength(2);
  });

  test("identifies an UPGRADE batch by its first four bytes alone", () => {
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
