/** The addresses in the options of `kv etcd`, written as for etcd. */
import { resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { tildeFault } from "../../platform/path-mistakes.ts";
import { type Address, addressParser } from "./hosts.ts";

export type ListenAddress = Address | { readonly path: string };

/** Parses `HOST:PORT`, `unix:PATH` or `unix://PATH`. */
export function parseListenAddress(text: string): ListenAddress {
  const [, path] = /^unix:(?:\/\/)?(.*)$/.exec(text) ?? [];
  if (path === undefined) return addressParser("127.0.0.1:2379, or a socket, such as unix:etcd.sock")(text);
  if (process.platform === "win32") throw new InvalidArgumentError("Node.js has no Unix sockets on Windows.");
  if (path === "") throw new InvalidArgumentError("Expected a path, such as unix:etcd.sock.");
  const fault = tildeFault("The path", path);
  if (fault !== null) throw new InvalidArgumentError(`${fault}.`);
  return { path: resolve(path) };
}

/** Parses a comma-separated list, and adds it to the `earlier` ones. Clients get the URLs as they are written. */
export function parseClientUrls(text: string, earlier: readonly string[] = []): readonly string[] {
  const urls = text.split(",").map((url) => url.trim().replace(/\/$/, ""));
  if (urls.every(isClientUrl)) return [...new Set([...earlier, ...urls])];
  throw new InvalidArgumentError(
    "Expected URLs with a port and without a path, such as http://127.0.0.1:2379,http://127.0.0.1:2381, or unix:///PATH.",
  );
}

function isClientUrl(url: string): boolean {
  return /^unixs?:./.test(url) || (/^https?:\/\/[^/@?#]+:[1-9]\d*$/.test(url) && URL.canParse(url));
}
