// Tier: simulation
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { encodeCommand } from "../../../protocol/store/commands.ts";
import { CallsOnceChecker } from "../checkers/calls-once.ts";
import { CLIENT } from "../core-replica.ts";

const command = encodeCommand({ type: "put", key: utf8("k"), value: utf8("v"), ifRevision: null });
const call = { client: CLIENT, command };

function afterCalls(count: number): { checker: CallsOnceChecker; execute(instance: number): void } {
  const checker = new CallsOnceChecker();
  for (let made = 0; made < count; made++) checker.called(call);
  const execute = (instance: number): void => {
    const by = { ...call, instance, result: new Uint8Array(), revision: instance };
    checker.ran(by, [{ key: "k", revision: instance, version: null, by }]);
  };
  return { checker, execute };
}

describe("the simulator's at-most-once checker", () => {
  it.each([1, 2])(
    "allows as many executions as there were identical calls (%i), and reports one more as a violation",
    (count) => {
      const { execute } = afterCalls(count);
      for (let instance = 1; instance <= count; instance++) execute(instance);
      expect(() => execute(9)).toThrow(/calls-once: .* takes effect in instances 1, .*9;/);
    },
  );

  it("reports a violation if a call that the SDK declared not executed takes effect, earlier or later", () => {
    const before = afterCalls(1);
    before.execute(1);
    expect(() => before.checker.notExecuted(call)).toThrow("calls-once");
    const after = afterCalls(1);
    after.checker.notExecuted(call);
    expect(() => after.execute(1)).toThrow("calls-once");
  });
});
