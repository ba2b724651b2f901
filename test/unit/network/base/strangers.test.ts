/** One source cannot evict the handshakes of others (protocol section 8). */
import { expect, test } from "vitest";
import { Strangers } from "../../../../server/network/base/strangers.ts";

function strangersFrom(addresses: readonly string[]): Strangers<number> {
  const strangers = new Strangers<number>();
  for (const [at, address] of addresses.entries()) strangers.add(at, address);
  return strangers;
}

const MAPPED = "0000:0000:0000:0000:0000:ffff:c000:020";

test.each([
  ["IPv4 address", "192.0.2.1", "192.0.2.2", "192.0.2.2"],
  ["IPv4-mapped IPv6 address", "::ffff:192.0.2.1", "::ffff:192.0.2.2", "::ffff:192.0.2.2"],
  ["IPv4-mapped IPv6 address in long notation", `${MAPPED}1`, `${MAPPED}2`, `${MAPPED}2`],
  ["IPv6 /64 network", "2001:db8:0:1::1", "2001:db8::1", "2001:0db8:0:0:1:2:3:4"],
])("eviction of unauthenticated connections picks the %s with the most connections", (_, ...addresses) => {
  expect(strangersFrom(addresses).nextToEvict()).toBe(1);
});

test("eviction of unauthenticated connections ignores closed ones, and picks the oldest on a tie", () => {
  const strangers = strangersFrom(["a", "b", "b"]);
  strangers.delete(1);
  strangers.delete(1);
  expect([strangers.nextToEvict(), [...strangers]]).toEqual([0, [0, 2]]);
  strangers.add(3, "b");
  expect(strangers.nextToEvict()).toBe(2);
});
