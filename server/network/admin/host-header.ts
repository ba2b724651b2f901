/**
 * Tells a local program from a web page in a local browser (protocol section 2, "The admin port"). The owner of a page
 * can point its name at this machine (DNS rebinding), but the browser still sends that name as `Host`.
 */
import { isIP } from "node:net";
import { hostname } from "node:os";
import { domainToASCII } from "node:url";

const HOST_AND_PORT = /^(?:\[(.+)\]|([^:/\\?#]+))(?::\d*)?$/;

/**
 * Whether the header is an IP address, localhost, this machine's name or one of `names`. No name is resolved, because
 * the page's owner would give the answer. The port is ignored, because tunnels and containers change it.
 */
export function isOwnHost(header: string, names: readonly string[], machine: string = hostname()): boolean {
  // Some programs omit the brackets of an IPv6 address.
  if (isIP(header) !== 0) return true;
  const [, bracketed, plain = ""] = HOST_AND_PORT.exec(header) ?? [];
  if (bracketed !== undefined) return isIP(bracketed) !== 0;
  const name = canonical(plain);
  if (name === "") return false;
  const [shortName = ""] = machine.split(".");
  return isIP(name) !== 0 || ["localhost", machine, shortName, ...names].some((own) => canonical(own) === name);
}

/** As in a URL, without the final dot; empty if the name is invalid. */
function canonical(name: string): string {
  return domainToASCII(name).replace(/\.$/, "");
}
