/**
 * Turns the entries and changes that replicas send into those that callers get, with stamps, and without invalid ones.
 */
import { concat, hex } from "../../protocol/base/bytes.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { textOfKey } from "../base/arguments.ts";
import type { CallOptions, Entry, EntryOptions, KeyEntry } from "../base/kv-types.ts";
import { expected } from "../base/results.ts";
import { type LeaseOption, WITH_LEASES } from "../base/with-leases.ts";
import type { Commands } from "./commands.ts";
import { isInvalidEntry, naming, sifted, type Undecoded } from "./invalid.ts";
import type { Scope, WireEntry } from "./scope.ts";
import { readStamped, stampOf, WriterNames, withStamp } from "./stamps.ts";
import type { Deletion, KeyPut, Put } from "./watch-types.ts";

/** The error of an invalid entry waits this long for each answer about its writer. */
const WRITER_MS = 1_000;

export type Decoding = EntryOptions & LeaseOption & { readonly keysOnly?: boolean | undefined };

export function undecoded(scope: Scope<unknown>, wire: Pick<WireEntry, "key" | "value">, revision: number): Undecoded {
  return { keyBytes: scope.seen(wire.key), value: wire.value, revision, writer: stampOf(wire).writer };
}

/** Null for an invalid entry that is left out. @throws QuorateError DECODE_FAILED */
export function entryOf<T>(scope: Scope<T>, wire: WireEntry, options: Decoding): KeyEntry | Entry<T> | null {
  const decode = () => (options.keysOnly ? scope.keyEntry(wire) : scope.entry(wire));
  const entry = sifted(options, decode, () => undecoded(scope, wire, wire.modRevision));
  if (entry && options[WITH_LEASES] && wire.lease?.length) Object.assign(entry, { lease: hex(wire.lease) });
  return entry && (options.stamps || options.owner ? withStamp(entry, wire, { stamps: true }) : entry);
}

/** Names the writer in the error of an invalid entry, if it can be read. Other errors are returned unchanged. */
export async function withWriter(
  commands: Commands,
  scope: Scope<unknown>,
  error: unknown,
  { signal }: CallOptions,
): Promise<unknown> {
  if (!isInvalidEntry(error)) return error;
  const { keyBytes, revision } = error.detail as { keyBytes: Uint8Array; revision: bigint };
  const key = concat([scope.prefix, keyBytes]);
  const options = { signal, timeoutMs: WRITER_MS };
  try {
    const command = () => ({ type: "versions", key, below: Number(revision) + 1, limit: 1, keysOnly: true }) as const;
    const [version] = (await readStamped(commands, { ...options, stamps: true }, command, expected("versions")))
      .versions;
    const writer = version?.revision === Number(revision) ? stampOf(version).writer : null;
    if (!writer) return error;
    return naming(error, writer, shownName(await new WriterNames(commands).of(writer, options), writer));
  } catch {
    return error;
  }
}

/** Null for an invalid change that is left out. `more` holds further fields. */
export function changeOf<T>(
  scope: Scope<T>,
  change: WireChange,
  options: Decoding,
  more?: object,
): Put<T> | KeyPut | Deletion | null {
  const decode = () => toldOf(scope, change, options.keysOnly === true);
  const valid = sifted(options, decode, () => undecoded(scope, change, change.revision));
  return valid && Object.assign(withStamp(valid, change, options), more);
}

function toldOf<T>(scope: Scope<T>, change: WireChange, keysOnly: boolean): Put<T> | KeyPut | Deletion {
  const { key, revision: modRevision, value, createRevision, version } = change;
  const revision = BigInt(modRevision);
  if (version === 0) {
    const keyBytes = scope.seen(key);
    return asResult({ type: "delete", key: textOfKey(keyBytes), keyBytes, revision });
  }
  const lease = change.lease.length === 0 ? null : hex(change.lease);
  const entry = { key, value, createRevision, modRevision, version };
  return Object.assign(keysOnly ? scope.keyEntry(entry) : scope.entry(entry), {
    type: "put" as const,
    revision,
    lease,
  });
}
