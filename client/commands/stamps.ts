/**
 * Reads stamps (who changed a key, and when), the cluster's time, and the names of writers (protocol section 12,
 * "Stamps").
 */

import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { isName } from "../../protocol/governance/names.ts";
import { NO_STAMP, stampIn, type WireStamp } from "../../protocol/store/stamp.ts";
import {
  encodeStoreCommand,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
} from "../../protocol/store/store-commands.ts";
import { CALL_OPTIONS, guardAsync } from "../base/entrance.ts";
import { CLIENT_ID, orNone } from "../base/kinds.ts";
import type { CallOptions, EntryOptions, Now, ReadOptions, StampOptions } from "../base/kv-types.ts";
import { atLevel, crowdedOut, readResult, refusal } from "../base/results.ts";
import { type LeaseOption, WITH_LEASES } from "../base/with-leases.ts";
import type { ServiceProxy, UnorderedOptions } from "../session/service-proxy.ts";
import type { Commands } from "./commands.ts";
import { needsStamps } from "./invalid.ts";

const NAME_KEPT_MS = 10_000;
const NAMES_KEPT_MAX = 10_000;

type Read = StoreCommandOf<"get" | "getAt" | "range" | "rangeAt" | "childrenAt" | "versions">;

/** The same read in the form that reports leases. */
function atRevision(read: Read): StoreCommandOf<"getAt" | "rangeAt" | "childrenAt" | "versions"> {
  if (read.type === "get") return { ...read, type: "getAt", revision: 0 };
  return read.type === "range" ? { ...read, type: "rangeAt", revision: 0 } : read;
}

function stamped(read: Read): StoreCommand {
  return { type: "stamped", command: atRevision(read) };
}

/** Converts a stamped result to the plain type, keeping the stamp fields. */
function unwrapped(result: StoreResult): StoreResult {
  if (result.type === "stampedEntryAt") return { ...result, type: "entryAt" };
  if (result.type === "stampedPageAt") return { ...result, type: "pageAt" };
  return result.type === "stampedVersions" ? { ...result, type: "versions" } : result;
}

export function isBelowLevel(error: unknown): boolean {
  return hasCode(error, "LEVEL_TOO_LOW");
}

/**
 * Like `Commands.read`, but requests stamps and leases if the options need them; the result may then have the type of
 * `getAt` or `rangeAt`. `kv get -o json` asks for both, and must work before an upgrade. So at a level without them,
 * this falls back to a simpler read.
 */
export function readStamped<R>(
  commands: Commands,
  options: ReadOptions & EntryOptions & LeaseOption,
  command: () => Read,
  decode: (result: StoreResult) => R,
): Promise<R> {
  const basic = () => commands.read(options, command, decode);
  const withLeases = () =>
    commands
      .read(options, () => atRevision(command()), decode)
      .catch((error: unknown) => (isBelowLevel(error) ? basic() : Promise.reject(error)));
  const plain = options.timeLeft || options[WITH_LEASES] ? withLeases : basic;
  if (!needsStamps(options)) return plain();
  return commands
    .read(options, () => stamped(command()), unwrapped)
    .then(decode, (error: unknown) => (isBelowLevel(error) ? plain() : Promise.reject(error)));
}

export function stampOf(wire: object): { writer: string | null; timeMs: number | null } {
  const stamp = stampIn("writer" in wire ? (wire as WireStamp) : NO_STAMP);
  return { writer: stamp?.writer ? hex(stamp.writer) : null, timeMs: stamp?.timeMs ?? null };
}

/** Copies `writer` and `timeMs` from `wire` if the caller asked for stamps. */
export function withStamp<T extends object>(made: T, wire: object, { stamps }: StampOptions): T {
  return stamps ? Object.assign(made, stampOf(wire)) : made;
}

export function nowOf(result: StoreResult): Now {
  if (result.type !== "now") throw refusal(result);
  return asResult({ revision: BigInt(result.revision), timeMs: result.timeMs });
}

/**
 * Looks up the names that administrators have given to writers. Lookups need no rights and are cached for 10 seconds.
 * The result is the client's current name, not its name at the time of the write. Several clients may share a name, so
 * show a prefix of the id with it.
 * @example
 * ```ts
 * const names = new WriterNames(kv);
 * const entry = await kv.get("color", { stamps: true });
 * console.log(await names.of(entry?.writer), entry?.writer);
 * ```
 */
export class WriterNames {
  readonly #service: ServiceProxy;
  readonly #known = new Map<string, { readonly name: string | null; readonly untilMs: number }>();

  /** Reads through the connection `kv`, with its consistency. */
  constructor(kv: { readonly service: ServiceProxy }) {
    this.#service = kv.service;
  }

  /**
   * Returns the name of the client with this id (64 hexadecimal digits), or null if it has none or there is no writer.
   * Calls in the same pass of the event loop share a request.
   * @throws QuorateError INVALID_ARGUMENT, TIMEOUT, QUORUM_UNAVAILABLE, ABORTED, CLOSED
   */
  async of(writer: string | null | undefined, options: CallOptions = {}): Promise<string | null> {
    if (writer === null || writer === undefined) return null;
    const known = this.#known.get(writer);
    if (known && performance.now() < known.untilMs) return known.name;
    const name = await readName(this.#service, writer, options);
    if (this.#known.size >= NAMES_KEPT_MAX) this.#known.clear();
    this.#known.set(writer, { name, untilMs: performance.now() + NAME_KEPT_MS });
    return name;
  }
}
guardAsync(WriterNames.prototype, { of: { writer: orNone(CLIENT_ID), options: CALL_OPTIONS } }, "WriterNames.");

/** Null if the client has no name. */
export async function readName(
  service: ServiceProxy,
  writer: string,
  options: UnorderedOptions,
): Promise<string | null> {
  const command = { type: "name", client: fromHex(writer) } as const;
  const bytes = await service.ask(encodeStoreCommand(command), { crowdedOut, ...options }, true);
  const result = atLevel(command, readResult(bytes));
  if (result.type !== "name") throw refusal(result);
  // Validate the name: it is displayed, and a local read trusts one replica.
  return isName(result.name) ? result.name : null;
}
