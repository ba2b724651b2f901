/** Validates host names that a user types, to report immediately if clients could not connect to them. */

import { QuorateError } from "../base/errors.ts";
import type { ClusterFile } from "../membership/cluster.ts";
import { addressIn, type Change } from "../membership/reconfiguration.ts";

export function hostPort(host: string, port: number): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Why no client could connect to this host, or null. */
export function hostFault(host: string): string | null {
  return typingFault(host) ?? (isDialled(host) ? null : noHost(host));
}

function noHost(text: string): string {
  return `"${text}" is not a host name or address`;
}

/** An error text if the user typed more than a host, such as a port, or null. */
export function typingFault(host: string): string | null {
  const named = noHost(host);
  const [, name, port] = /^(?:\w+:\/\/)?([^/:]+):(\d+)\/?$/.exec(host) ?? [];
  if (port !== undefined) return `${named}: specify only ${name}; the port ${port} is set separately`;
  if (host.includes("://")) return `${named}: specify only the host, not a URL`;
  if (host.startsWith("[")) return `${named}: write an IPv6 address without brackets`;
  return /\s/.test(host) ? `${named}: it contains a space` : null;
}

/** Clients connect by URL, so a host must be valid in one. */
function isDialled(host: string): boolean {
  try {
    const { port, pathname, username, search, hash } = new URL(`ws://${hostPort(host, 1)}/`);
    return port === "1" && pathname === "/" && username + search + hash === "";
  } catch {
    return false;
  }
}

/** @throws QuorateError CONFIG_INVALID unless all hosts are valid */
export function withHosts(file: ClusterFile, name: string): ClusterFile {
  for (const [at, { host }] of file.members.entries()) {
    const fault = hostFault(host);
    if (fault !== null) throw new QuorateError("CONFIG_INVALID", `${name}: members.${at}.host: ${fault}`, { name });
  }
  return file;
}

/**
 * Call before signing a reconfiguration. Replicas must skip this check to match released versions (protocol section 9).
 * @throws QuorateError INVALID_ARGUMENT if the change has a host to which no client could connect
 */
export function requireValidHost(change: Change): void {
  const address = addressIn(change);
  const fault = address && hostFault(address.host);
  if (fault) throw new QuorateError("INVALID_ARGUMENT", fault);
}
