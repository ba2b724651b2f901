/** The alarms about cloned and unreachable replicas. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DuplicateReplicas } from "../../../server/health/duplicate-replicas.ts";
import { addressFault, Reachability } from "../../../server/health/reachability.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const newLogger = () => ({ info: vi.fn(), warn: vi.fn(), error: vi.fn() });

test("the duplicate-replica alarm reports a cloned replica once with both addresses, and ignores occasional reconnects", () => {
  const logger = newLogger();
  const duplicates = new DuplicateReplicas(2, logger);
  for (let time = 0; time < 20; time++) {
    duplicates.replaced(1, "192.0.2.1");
    vi.advanceTimersByTime(10_000);
  }
  expect(duplicates.alarm).toBeNull();
  for (let time = 0; time < 100; time++) duplicates.replaced(0, `192.0.2.${8 + (time % 2)}`);
  expect(duplicates.alarm?.detail).toMatch(/replica 0 \(from 192.0.2.8 and 192.0.2.9\).* as seen by replica 2/);
  expect(logger.error).toHaveBeenCalledOnce();
  vi.advanceTimersByTime(20_000);
  expect(duplicates.alarm).toBeNull();
});

function at(id: number, host: string, bound: string, others = host) {
  const members = [0, 1, 2, 3].map((each) => ({ id: each, host: each === id ? host : others, peerPort: 7 }));
  return { self: { id, host, peerPort: 7 }, members, bound, f: 1, overridden: bound !== host };
}

test.each([
  [
    "reports a replica that advertises a public IP address but listens on loopback",
    "192.0.2.1",
    "127.0.0.1",
    "192.0.2.2",
    "only on the loopback address",
  ],
  [
    "reports a replica that advertises a host name but listens on loopback",
    "a.example",
    "127.0.1.1",
    "b.example",
    "only on the loopback address",
  ],
  [
    "reports a replica that advertises a loopback address to remote peers",
    "127.0.0.1",
    "0.0.0.0",
    "198.51.100.2",
    "is a loopback address",
  ],
  [
    "reports a replica that advertises an IPv6 address but listens only on IPv4",
    "2001:db8::1",
    "0.0.0.0",
    "2001:db8::2",
    "only on IPv4",
  ],
  [
    "accepts a replica that advertises an IPv4 address and listens on 0.0.0.0",
    "192.0.2.1",
    "0.0.0.0",
    "192.0.2.2",
    null,
  ],
  ["accepts a replica on loopback if its peers are on loopback too", "127.0.0.1", "127.0.0.1", "127.0.0.1", null],
])("the listen address check %s", (_, host, bound, others, fault) => {
  expect(addressFault(at(0, host, bound, others))).toEqual(fault && expect.stringContaining(fault));
});

test.each([
  [
    "is raised until a peer connects, if the only peer that dials it is absent and it listens on an unadvertised address",
    1,
    "192.0.2.9",
    [0],
    true,
  ],
  ["is not raised if the only peer that dials it is absent and it listens on all addresses", 1, "0.0.0.0", [0], false],
  ["is raised until a peer connects, if all three peers that dial it are absent", 3, "0.0.0.0", [0, 1, 2], true],
  ["is not raised if only two of the three peers that dial it are absent", 3, "192.0.2.9", [0, 1], false],
])("a replica's alarm that it is unreachable %s", (_, id, bound, absent, alarmed) => {
  const reachability = new Reachability(newLogger());
  reachability.listening(at(id, "192.0.2.1", bound));
  for (const peer of absent) reachability.absent(peer);
  expect(reachability.alarm !== null).toBe(alarmed);
  reachability.reached();
  for (const peer of absent) reachability.absent(peer);
  expect(reachability.alarm).toBeNull();
});
