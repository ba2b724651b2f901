/** Whether an address belongs to this machine. */
import { BlockList, isIP } from "node:net";
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";

const LOOPBACK = new BlockList();
LOOPBACK.addSubnet("127.0.0.0", 8, "ipv4");
LOOPBACK.addAddress("::1", "ipv6");

/** Whether the host is a loopback address, including `localhost` and the form `::ffff:127.0.0.1`. */
export function isLoopback(host: string): boolean {
  const family = isIP(host);
  return family === 0 ? host === "localhost" : LOOPBACK.check(host, family === 6 ? "ipv6" : "ipv4");
}

/** Loopback, or the address of one of the machine's interfaces. */
export function isThisMachine(host: string, interfaces = networkInterfaces): boolean {
  if (isLoopback(host)) return true;
  const [address = ""] = host.split("%");
  const family = isIP(address);
  return family !== 0 && ownAddresses(interfaces).check(address, family === 6 ? "ipv6" : "ipv4");
}

/** Replaces "::" with "0.0.0.0" where IPv6 is disabled, because "::" cannot be bound there. */
export function bindableHost(host: string, interfaces = networkInterfaces): string {
  if (host !== "::") return host;
  const own = addressesOf(interfaces);
  return own.length > 0 && own.every(({ family }) => family === "IPv4") ? "0.0.0.0" : host;
}

/** A BlockList compares addresses, not strings: one IPv6 address has many spellings, and may map to an IPv4 address. */
function ownAddresses(interfaces: typeof networkInterfaces): BlockList {
  const own = new BlockList();
  for (const { address, family } of addressesOf(interfaces))
    own.addAddress(address, family === "IPv6" ? "ipv6" : "ipv4");
  return own;
}

/** Empty if a sandbox forbids listing the interfaces. */
function addressesOf(interfaces: typeof networkInterfaces): NetworkInterfaceInfo[] {
  try {
    return Object.values(interfaces()).flatMap((all) => all ?? []);
  } catch {
    return [];
  }
}
