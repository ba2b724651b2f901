/** Batches with an UPGRADE (protocol section 9). */
import { describe, expect, test } from "vitest";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { holdsUpgrade } from "../../../../protocol/ordering/batch.ts";
import { request } from "../../service/fixtures.ts";
import { batchOf, statement, upgrade } from "../../service/upgrade-fixture.ts";

const NOTHING = new Uint8Array(0);

describe("9.2: a batch with an UPGRADE says so at its beginning", () => {
  test("it names the level; any other batch names none", () => {
    expect(batchOf(1, [upgrade(7)], true).upgrade).toBe(7);
    expect(batchOf(1, [request()]).upgrade).toBeUndefined();
  });

  test.each([
    ["nothing", []],
    ["a request of a client", [request()]],
    ["another statement", [statement("list", NOTHING)]],
    ["an UPGRADE and more", [upgrade(1), request()]],
    ["an UPGRADE without a level", [statement("upgrade", NOTHING)]],
    ["an UPGRADE with more than a level", [statement("upgrade", Uint8Array.of(0, 0, 0, 1, 0))]],
  ])("one that holds %s is malformed", (_what, requests) => {
    expect(() => batchOf(1, requests, true)).toThrow("BATCH_UPGRADE");
  });

  test("an UPGRADE in any other batch is no statement, and may have company, as before there were levels", () => {
    const batch = batchOf(1, [upgrade(1), request()]);
    expect(batch.upgrade).toBeUndefined();
    expect(batch.requests).toHaveLength(2);
  });

  test("the first four bytes tell, whatever follows", () => {
    const bytes = (text: string) => Buffer.from(text, "latin1");
    expect(["QBT1", "QBT2", "QBT2 and more", "QBT", ""].map((text) => holdsUpgrade(bytes(text)))).toEqual([
      false,
      true,
      true,
      false,
      false,
    ]);
  });

  test("the bytes of an UPGRADE stay as they are", () => {
    expect([...encodeUpgrade(0x01020304)]).toEqual([1, 2, 3, 4]);
  });
});
