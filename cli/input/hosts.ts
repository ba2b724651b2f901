/** Reads host names and addresses from arguments. */
import { InvalidArgumentError } from "commander";
import { hostFault } from "../../protocol/config/host-name.ts";

/** Removes surrounding spaces, and the brackets that an IPv6 address has in a URL. */
export function plainHost(text: string): string {
  return text.trim().replace(/^\[([\da-f:.]+)\]$/i, "$1");
}

/** Parses the host in an option, for commander. @throws InvalidArgumentError when the text cannot be a host */
export function parseHost(text: string): string {
  const host = plainHost(text);
  const fault = hostFault(host);
  if (fault !== null) throw new InvalidArgumentError(fault);
  return host;
}
