// Tier: simulation
/** The parts of the oracle for sustained load that need no process. */
import { expect, test } from "vitest";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { decodeStoreCommand, encodeStoreCommand, storeCommandSchema } from "../../../protocol/store/store-commands.ts";
import { seeded } from "../../simulation/random.ts";
import { draftOf } from "./drafts.ts";
import { judgeGrowth } from "./growth.ts";

const MIB = 1024 * 1024;

test.each([
  ["flat", [20, 21, 20, 21]],
  ["flat", [20, 60, 60, 60]],
  ["rising", [20, 22, 24, 26]],
  ["rising", [20, 40, 60, 80]],
  ["leak", [20, 26, 32, 38, 44, 50, 56]],
  ["leak", Array.from({ length: 62 }, (_, at) => 20 + 0.51 * at)],
])("the oracle for sustained load judges a heap as %s (case %#)", (verdict, heapsMib) => {
  expect(judgeGrowth(heapsMib.map((heap) => ({ heap: heap * MIB, buffers: 0 })))).toBe(verdict);
});

test.each([
  ["rising", [20, 26, 32, 38, 44, 50, 56]],
  ["leak", [20, 40, 60, 80, 100, 110, 120]],
  ["leak", [125, 131, 137, 143, 149, 155, 161]],
])("the oracle for sustained load judges a heap under writes as %s (case %#)", (verdict, heapsMib) => {
  const windows = heapsMib.map((heap) => ({ heap: heap * MIB, buffers: 0 }));
  expect(judgeGrowth(windows, "changes")).toBe(verdict);
});

test("the oracle for sustained load draws a well-formed command of every type from the schema", () => {
  const random = seeded(1);
  const types = new Set<string>();
  for (let count = 0; count < 500; count++) {
    const bytes = encodeStoreCommand(draftOf(storeCommandSchema, { random, bytesMax: 4_096, revision: 5 })(count));
    const command = decoded(() => decodeStoreCommand(bytes));
    if (!isRejection(command)) types.add(command.type);
  }
  expect([...types].sort()).toEqual(Object.keys(storeCommandSchema.tags).sort());
});
