/** The node:net options for every connection to a member, so that a process has one shared limit on DNS lookups. */
import dns, { type LookupAddress, type LookupOptions } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import { DIAL_EACH_ADDRESS } from "../protocol/gateway/dialling.ts";
import { inChildProcess } from "./lookup-process.ts";
import { oneAtATime, type Resolve, sharedLookup, slowNames } from "./name-lookup.ts";

function resolving(lookup: LookupFunction): Resolve {
  return ({ host, family, hints }) =>
    new Promise((resolve, reject) => {
      lookup(host, { family, hints, all: true }, (error, addresses) =>
        error ? reject(error) : resolve(addresses as LookupAddress[]),
      );
    });
}

/** Reads `dns.lookup` at each call, as node:net does, because applications replace it. */
const here: Resolve = resolving((host, options, callback) => dns.lookup(host, options, callback));
let lookup: LookupFunction = sharedLookup(oneAtATime(here, inChildProcess(here)));

export const DIAL_OPTIONS: typeof DIAL_EACH_ADDRESS & { readonly lookup: LookupFunction } = {
  ...DIAL_EACH_ADDRESS,
  lookup: (host, options, callback) => lookup(host, options, callback),
};

export const addressesOf = (host: string): Promise<LookupAddress[]> => resolving(lookup)({ host, family: 0, hints: 0 });

const isSlowName = slowNames(addressesOf);

export async function hasSlowName(url: string): Promise<boolean> {
  const { hostname } = new URL(url);
  return !hostname.startsWith("[") && !isIP(hostname) && isSlowName(hostname);
}

/**
 * Moves all DNS lookups to a child process, because even `process.exit` waits for an in-process lookup. `fetch` has no
 * lookup option, so `dns.lookup` is replaced for the whole process. Call this function only from a program, never from
 * library code.
 * @returns a function that ends the child; await it before exiting
 */
export function isolateLookups(): () => Promise<void> {
  const system = dns.lookup;
  const inProcess = resolving(system);
  const inChild = inChildProcess(inProcess);
  lookup = sharedLookup((query) => (query.host === "localhost" || isIP(query.host) ? inProcess : inChild)(query));
  type Callback = Parameters<LookupFunction>[2];
  dns.lookup = ((host: string, options: LookupOptions | number | Callback, callback: Callback): void => {
    if (typeof options === "function") lookup(host, {}, options);
    else lookup(host, typeof options === "number" ? { family: options } : (options ?? {}), callback);
  }) as typeof system;
  return inChild.close;
}
