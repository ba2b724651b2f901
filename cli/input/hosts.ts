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

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Parses `HOST:PORT`; the error message shows `example`. */
export function addressParser(example: string): (text: string) => Address {
  return (text) => {
    const [, host = "", digits = ""] = /^(.*):(\d{1,5})$/.exec(text) ?? [];
    const port = Number(digits);
    if (digits === "" || port > 65_535)
      throw new InvalidArgumentError(`Expected an address and a port, such as ${example}.`);
    return { host: parseHost(host), port };
  };
}
