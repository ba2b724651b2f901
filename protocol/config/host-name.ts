/** Checks host names and addresses that a user types. So the user learns immediately if clients could not connect to a host. */

import { QuorateError } from "../base/errors.ts";
import type { ClusterFile } from "../membership/cluster.ts";

/** Returns `host:port`, with brackets around an IPv6 address. */
export function hostPort(host: string, port: number): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Returns the reason why no client could connect to this host, or null if it is valid. */
export function hostFault(host: string): string | null {
  return typingFault(host) ?? (isDialled(host) ? null : noHost(host));
}

function noHost(text: string): string {
  return `"${text}" is no host name or address`;
}

/** Returns an error text if the user typed more than a host, such as a port. Returns null if there is only a host. */
export function typingFault(host: string): string | null {
  const named = noHost(host);
  const [, name, port] = /^(?:\w+:\/\/)?([^/:]+):(\d+)\/?$/.exec(host) ?? [];
  if (port !== undefined) return `${named}: write ${name} alone, the port ${port} has its own place`;
  if (host.includes("://")) return `${named}: write the host alone, without what stands around it`;
  if (host.startsWith("[")) return `${named}: write an IPv6 address without brackets`;
  return /\s/.test(host) ? `${named}: it has a space` : null;
}

/** Returns true if the host is valid in a URL, because clients connect to replicas by URL. */
function isDialled(host: string): boolean {
  try {
    const { port, pathname, username, search, hash } = new URL(`ws://${hostPort(host, 1)}/`);
    return port === "1" && pathname === "/" && username + search + hash === "";
  } catch {
    return false;
  }
}

/** Returns the cluster file if all its hosts are valid. @throws QuorateError CONFIG_INVALID */
export function withHosts(file: ClusterFile, name: string): ClusterFile {
  for (const [at, { host }] of file.members.entries()) {
    const fault = hostFault(host);
    if (fault !== null) throw new QuorateError("CONFIG_INVALID", `${name}: members.${at}.host: ${fault}`, { name });
  }
  return file;
}
