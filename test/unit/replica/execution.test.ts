import { expect, test } from "vitest";
import type { Decision } from "../../../server/consensus/state/contract.ts";
import { Execution } from "../../../server/replica/execution.ts";

test("a decided batch is executed only once the journal has it", () => {
  const parts = {
    start: { lastDecided: { instance: 4 } },
    storage: {},
    executor: { applied: { instance: 4 } },
    settledFrom: 0,
  };
  const execution = new Execution(...([parts, {}] as unknown as ConstructorParameters<typeof Execution>));
  execution.decided({ instance: 5 } as Decision);
  expect(execution.due).toBe(false);
  expect(execution.next()).toBeNull();
  execution.durable(5);
  expect(execution.due).toBe(true);
});
