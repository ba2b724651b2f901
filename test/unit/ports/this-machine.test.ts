import type { NetworkInterfaceInfo } from "node:os";
import { expect, test } from "vitest";
import { bindableHost, isThisMachine } from "../../../files/this-machine.ts";

test.each([
  ["192.0.2.1", true],
  ["::ffff:192.0.2.1", true],
  ["0000:0000:0000:0000:0000:ffff:c000:0201", true],
  ["0000:0000:0000:0000:0000:ffff:7f00:0001", true],
  ["0000:0000:0000:0000:0000:0000:0000:0001", true],
  ["2001:0DB8:0000:0000:0000:0000:0000:0001", true],
  ["fe80::1%eth0", true],
  ["2001:db8::2", false],
  ["::c000:201", false],
  ["", false],
])("isThisMachine(%j) is %s", (address, expected) => {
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
])("listen host %s on a machine with %j is bound as %s", (host, families, expected) => {
  const own = families.map((family) => ({ family })) as NetworkInterfaceInfo[];
  expect(bindableHost(host, () => ({ lo: own }))).toBe(expected);
});
