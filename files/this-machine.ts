/** Whether an address belongs to this machine. */
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";

const LOOPBACK = new BlockList();
LOOPBACK.addSubnet("127.0.0.0", 8, "ipv4");
LOOPBACK.addAddress("::1", "ipv6");

/** Includes `localhost`, and the form `::ffff:127.0.0.1`. */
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

/** A list compares numbers, not texts: one IPv6 address has many spellings, and may stand for an IPv4 address. */
function ownAddresses(interfaces: typeof networkInterfaces): BlockList {
  const own = new BlockList();
  try {
    for (const { address, family } of Object.values(interfaces()).flatMap((all) => all ?? [])) {
      own.addAddress(address, family === "IPv6" ? "ipv6" : "ipv4");
    }
  } catch {
    // A sandbox may forbid the question. Then only loopback counts.
  }
  return own;
}
