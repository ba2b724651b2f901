import type { NetworkInterfaceInfo } from "node:os";
import { expect, test } from "vitest";
import { bindableHost, isThisMachine } from "../../../platform/this-machine.ts";

test.each([
  ["accepts an interface's IPv4 address", "192.0.2.1", true],
  ["accepts an interface's IPv4 address mapped to IPv6", "::ffff:192.0.2.1", true],
  ["accepts an interface's IPv4-mapped address written in full", "0000:0000:0000:0000:0000:ffff:c000:0201", true],
  ["accepts the IPv4-mapped loopback address written in full", "0000:0000:0000:0000:0000:ffff:7f00:0001", true],
  ["accepts the IPv6 loopback address written in full", "0000:0000:0000:0000:0000:0000:0000:0001", true],
  [
    "accepts an interface's IPv6 address written in full and in upper case",
    "2001:0DB8:0000:0000:0000:0000:0000:0001",
    true,
  ],
  ["accepts an interface's link-local IPv6 address with a zone id", "fe80::1%eth0", true],
  ["rejects an IPv6 address that no interface has", "2001:db8::2", false],
  ["rejects an IPv6 address that only ends in an interface's IPv4 address", "::c000:201", false],
  ["rejects an empty address", "", false],
])("the check whether an address is local %s", (_, address, expected) => {
  const own = ["192.0.2.1", "2001:db8::1", "fe80::1"].map((each) => ({
    address: each,
    family: each.includes(":") ? "IPv6" : "IPv4",
  }));
  expect(isThisMachine(address, () => ({ eth0: own as NetworkInterfaceInfo[] }))).toBe(expected);
});

test("only loopback addresses count as local if the network interfaces cannot be listed", () => {
  const hidden = () => {
    throw new Error("EAFNOSUPPORT");
  };
  expect(["127.0.0.1", "192.0.2.1"].map((address) => isThisMachine(address, hidden))).toEqual([true, false]);
  expect(bindableHost("::", hidden)).toBe("::");
});

test.each([
  ["::", ["IPv4", "IPv6"], "::"],
  ["::", ["IPv6"], "::"],
  ["::", ["IPv4"], "0.0.0.0"],
  ["::1", ["IPv4"], "::1"],
])("a server told to listen on %j, on a machine with the address families %j, binds %j", (host, families, expected) => {
  const own = families.map((family) => ({ family })) as NetworkInterfaceInfo[];
  expect(bindableHost(host, () => ({ lo: own }))).toBe(expected);
});
