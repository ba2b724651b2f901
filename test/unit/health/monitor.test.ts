/** How often the periodic health checks run (protocol sections 4, 6 and 8). */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Alarm } from "../../../protocol/status.ts";
import { Contact } from "../../../server/health/contact.ts";
import { FoundingWatch } from "../../../server/health/founding-watch.ts";
import type { HostView } from "../../../server/health/host-view.ts";
import { Monitor } from "../../../server/health/monitor.ts";
import { Voters } from "../../../server/health/voters.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "Date", "performance"] }));
afterEach(() => void vi.useRealTimers());

function monitored() {
  const seen = { heap: 0, disk: 0, stores: [] as (() => void)[] };
  const host = {
    stage: { type: "full" },
    recovery: null,
    checkInvitations: () => undefined,
    checkHeap: () => void seen.heap++,
    checkStores: () => new Promise<void>((resolve) => seen.stores.push(resolve)),
    set diskLow(_low: boolean) {
      seen.disk++;
    },
    checkRecovery: () => undefined,
  } as unknown as HostView;
  const logger = { info: () => undefined, warn: () => undefined, error: () => undefined };
  const founding = new FoundingWatch(0, () => undefined);
  const evidence = { alarm: null as Alarm | null, refresh: vi.fn(async () => undefined) };
  const contact = new Contact(logger);
  const config = { replica: 0, dataDir: "/", diskReserveBytes: 0 };
  return {
    seen,
    founding,
    evidence,
    monitor: new Monitor({
      host,
      founding,
      voters: new Voters({ requestTimeoutMs: 1_000, cluster: { genesis: "0000" } }, contact),
      contact,
      evidence,
      config,
      heapBytes: 2 ** 30,
      disk: { stalled: false, during: (_operation, _store, running) => running },
      settings: { check: () => undefined },
      logger,
    }),
  };
}

it("the health monitor checks the disk at startup, disk and heap twice a second, and nothing after it is closed", async () => {
  const { seen, founding, monitor } = monitored();
  await monitor.start();
  await founding.started;
  expect([seen.disk, seen.heap]).toEqual([1, 0]);
  await vi.advanceTimersByTimeAsync(4_000);
  expect([seen.disk, seen.heap]).toEqual([9, 8]);
  monitor.close();
  await vi.advanceTimersByTimeAsync(4_000);
  expect([seen.disk, seen.heap]).toEqual([9, 8]);
});

it("the health monitor checks the stores every second, but never while a check is still running", async () => {
  const { seen, monitor } = monitored();
  await monitor.start();
  await vi.advanceTimersByTimeAsync(3_500);
  expect(seen.stores).toHaveLength(1);
  seen.stores[0]?.();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(seen.stores).toHaveLength(2);
  monitor.close();
});

it("the health monitor reads the folder of evidence against lying replicas at startup, and every second while there is evidence", async () => {
  const { evidence, monitor } = monitored();
  await monitor.start();
  await vi.advanceTimersByTimeAsync(3_000);
  expect(evidence.refresh).toHaveBeenCalledTimes(1);
  evidence.alarm = { code: "CONTRADICTION", detail: "", sinceMs: 0 };
  await vi.advanceTimersByTimeAsync(3_000);
  expect(evidence.refresh).toHaveBeenCalledTimes(4);
  monitor.close();
});
