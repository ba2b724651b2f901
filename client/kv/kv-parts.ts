/** The internals that the methods of `Kv` share. */
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Codec } from "../base/codecs.ts";
import { Commands, type CommandsOptions } from "../commands/commands.ts";
import { Scope } from "../commands/scope.ts";
import { ExpiringWrites } from "../leases/expiring-writes.ts";
import { Leases } from "../leases/leases.ts";
import type { ServiceProxy } from "../session/service-proxy.ts";

/** All `Kv` objects of one connection share these parts, except `scope`. */
export interface KvParts<T> {
  readonly commands: Commands;
  readonly leases: Leases;
  readonly expiring: ExpiringWrites;
  readonly scope: Scope<T>;
  /** Reads a client's key file, or creates it. Only in Node.js. */
  readonly keyFile?: ((path: string) => Promise<Identity>) | undefined;
}

export function partsOf<T>(service: ServiceProxy, codec: Codec<T>, options: CommandsOptions): KvParts<T> {
  const commands = new Commands(service, options);
  const leases = new Leases(commands);
  return { commands, leases, expiring: new ExpiringWrites(commands), scope: new Scope(codec) };
}
