/** When a replica raises LEVEL_LOW. */
import { expect, test, vi } from "vitest";
import type { Stage } from "../../../server/health/host-view.ts";
import { LevelAlarm } from "../../../server/health/level-alarm.ts";

function watched() {
  const replica = { readiness: { member: true, answersReads: true }, core: { behind: false } };
  const executor = { level: 11, levelNewest: 12 };
  const stage = { type: "replica", replica, executor } as unknown as Stage;
  const warn = vi.fn();
  const alarm = new LevelAlarm({ warn });
  const after = (seconds: number) => {
    for (let second = 1; second <= seconds; second++) alarm.check(stage, 1_000 * second);
    return alarm.alarmIn(stage);
  };
  return { ...replica, executor, warn, after };
}

test("a low level raises an alarm that names kv view upgrade, logs it once, and clears it with the upgrade", () => {
  const { executor, warn, after } = watched();
  expect(after(60)).toEqual({ code: "LEVEL_LOW", detail: expect.stringContaining("kv view upgrade"), sinceMs: 3_000 });
  expect(warn).toHaveBeenCalledOnce();
  executor.level = 12;
  expect(after(0)).toBeNull();
});

test.each<[string, (replica: ReturnType<typeof watched>) => unknown]>([
  ["has the newest level", ({ executor }) => Object.assign(executor, { level: 12 })],
  ["awaits founding upgrades, or recovers", ({ readiness }) => Object.assign(readiness, { answersReads: false })],
  ["is behind", ({ core }) => Object.assign(core, { behind: true })],
  ["has not joined yet", ({ readiness }) => Object.assign(readiness, { member: false })],
])("a replica that %s raises no alarm for its level", (_, arrange) => {
  const replica = watched();
  arrange(replica);
  expect(replica.after(60)).toBeNull();
  expect(replica.warn).not.toHaveBeenCalled();
});

test("a replica that executes a missed upgrade soon after its start raises no alarm for its level", () => {
  const { executor, warn, after } = watched();
  expect(after(2)).toBeNull();
  executor.level = 12;
  expect(after(60)).toBeNull();
  expect(warn).not.toHaveBeenCalled();
});
