/** When a replica calls itself ready. A hanging disk does not block its status reports. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { parseReady } from "../../../protocol/config/member-file.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { datedRoot } from "../../../protocol/membership/ready-age.ts";
import { Health, type HealthParts } from "../../../server/health/status.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const ALARM = { code: "DISK_STALLED", detail: "the disk under /data", sinceMs: 0 };

/** The only member of a cluster, while it opens its stores. */
function opening() {
  const disk = { stalled: false, alarm: ALARM };
  const view = { id: 0, n: 1, f: 0, quorum: 1, weakQuorum: 1, members: [{ id: 0 }] };
  const host = {
    stage: { type: "opening" },
    views: { chain: { newest: view } },
    alarms: [],
    lastDiskUse: { journalBytes: 1, stateBytes: 2 },
    diskUse: vi.fn(() => new Promise(() => undefined)),
  };
  const parts = {
    config: { replica: 0, cluster: { id: "", genesis: "" } },
    host,
    disk,
    alarming: [disk],
    monitor: { alarms: [] },
    portAlarm: { list: [] },
    logNames: { alarm: (alarm: unknown) => alarm },
    voters: { hindrance: () => null },
    metrics: { faultsOfReplicas: () => [] },
    observations: { list: () => [] },
    settings: {},
  };
  return { disk, host, health: new Health(parts as unknown as HealthParts) };
}

test("a joiner signs a READY only if it can vote and date it by its clock, although it has a proven state", () => {
  const identity = newIdentity(nodeCrypto);
  const digest = "d".repeat(32);
  const view = { digest, weakQuorum: 1, members: [] };
  const core = { current: false, knowsTime: true, time: { aheadMs: 0, clockMs: 1 }, lastDecided: 1 };
  const replica = { core, requestProvenState: () => ({ instance: 1, root: digest }) };
  const member = { id: 4, host: "localhost", peerPort: 1, clientPort: 2 };
  const parts = {
    config: { replica: 4, member, cluster: { id: digest } },
    host: { stage: { type: "replica", replica, executor: { view } }, views: { chain: { newest: view } } },
    keys: { current: identity },
  };
  const health = new Health(parts as unknown as HealthParts);
  expect(health.ready()).toBeNull();
  core.current = true;
  expect(health.ready()).toEqual(expect.any(String));
  core.time.aheadMs = 10_001;
  expect(health.ready()).toBeNull();
  core.time.aheadMs = 10_000;
  expect(parseReady(health.ready() ?? "")?.ready.root).toBe(datedRoot(digest, core.time.clockMs));
  core.knowsTime = false;
  expect(health.ready()).toBeNull();
});

test("a stalled disk fails the readiness check, but not the liveness check", () => {
  const { disk, health } = opening();
  expect(health.readyz().checks).toContainEqual({ name: "disk", ok: true });
  disk.stalled = true;
  expect(health.readyz().checks).toContainEqual({ name: "disk", ok: false });
  expect(health.livez().ok).toBe(true);
});

test("while the disk hangs, the status shows the alarm and last known sizes, and queries the disk only once", async () => {
  const { host, health } = opening();
  const first = health.status();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(await first).toMatchObject({ alarms: [ALARM], disk: host.lastDiskUse });
  expect(await health.status()).toMatchObject({ alarms: [ALARM], disk: host.lastDiskUse });
  expect(host.diskUse).toHaveBeenCalledOnce();
});
