/** The alarms about cloned and unreachable replicas. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DuplicateReplicas } from "../../../server/health/duplicate-replicas.ts";
import { addressFault, Reachability } from "../../../server/health/reachability.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const newLogger = () => ({ info: vi.fn(), warn: vi.fn(), error: vi.fn() });

test("reports a cloned replica once with both addresses, and ignores occasional reconnects", () => {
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
  ["192.0.2.1", "127.0.0.1", "192.0.2.2", "only on the loopback address"],
  ["a.example", "127.0.1.1", "b.example", "only on the loopback address"],
  ["127.0.0.1", "0.0.0.0", "198.51.100.2", "is a loopback address"],
  ["2001:db8::1", "0.0.0.0", "2001:db8::2", "only on IPv4"],
  ["192.0.2.1", "0.0.0.0", "192.0.2.2", null],
  ["127.0.0.1", "127.0.0.1", "127.0.0.1", null],
])(
  "the address check of a replica advertised as %s, listening on %s, with peers at %s, reports %j",
  (host, bound, others, fault) => {
    expect(addressFault(at(0, host, bound, others))).toEqual(fault && expect.stringContaining(fault));
  },
);

test.each([
  [1, "192.0.2.9", [0], true],
  [1, "0.0.0.0", [0], false],
  [3, "0.0.0.0", [0, 1, 2], true],
  [3, "192.0.2.9", [0, 1], false],
])(
  "replica %i listening on %s without links from %j: unreachable alarm is %s, and clears on a connection",
  (id, bound, absent, alarmed) => {
    const reachability = new Reachability(newLogger());
    reachability.listening(at(id, "192.0.2.1", bound));
    for (const peer of absent) reachability.absent(peer);
    expect(reachability.alarm !== null).toBe(alarmed);
    reachability.reached();
    for (const peer of absent) reachability.absent(peer);
    expect(reachability.alarm).toBeNull();
  },
);
