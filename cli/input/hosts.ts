/** Host names and addresses in arguments. */
import { InvalidArgumentError } from "commander";
import { hostFault } from "../../protocol/config/host-name.ts";

/** Removes surrounding spaces, and the brackets that an IPv6 address has in a URL. */
export function plainHost(text: string): string {
  return text.trim().replace(/^\[([\da-f:.]+)\]$/i, "$1");
}

export function parseHost(text: string): string {
  const host = plainHost(text);
  const fault = hostFault(host);
  if (fault !== null) throw new InvalidArgumentError(fault);
  return host;
}
