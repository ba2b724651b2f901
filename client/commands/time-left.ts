/**
 * Implements the option `timeLeft`: one command for each lease among the entries, all in the same pass of the event
 * loop.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { reportsForeignLease } from "../../protocol/store/refusal-messages.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import type { CallOptions, KeyEntry } from "../base/kv-types.ts";
import { expected, levelTooLow, refusal } from "../base/results.ts";
import type { Commands } from "./commands.ts";
import type { Scope, WireEntry } from "./scope.ts";
import { isBelowLevel } from "./stamps.ts";

interface Read {
  /** The revision at which the entries were read. */
  readonly revision: number;
  readonly wires: readonly (WireEntry | null)[];
  /** Decoded from `wires`; invalid ones may be missing. */
  readonly entries: readonly (KeyEntry | null)[];
}

/** Sets `timeLeftMs` in the entries. */
export async function addTimeLeft(
  commands: Commands,
  scope: Scope<unknown>,
  { revision, wires, entries }: Read,
  { signal, timeoutMs }: CallOptions,
): Promise<void> {
  const options = { signal, timeoutMs };
  const ask = (key: Uint8Array, id: Uint8Array): Promise<number> =>
    commands
      .repeat(
        options,
        () => ({ type: "timeLeft", key, revision }) as const,
        (result) => expected("timeLeft")(result).leftMs,
      )
      .catch((error: unknown) => {
        if (!isBelowLevel(error)) throw error;
        return commands.repeat(options, () => ({ type: "lease", id, keys: false, after: null }) as const, leftMsOf);
      });
  const byLease = new Map<string, Promise<number>>();
  const byKey = new Map(wires.map((wire) => [wire && latin1(scope.seen(wire.key)), wire]));
  const timeOf = (entry: KeyEntry): Promise<number> | null => {
    const { key, lease } = byKey.get(latin1(entry.keyBytes)) as WireEntry;
    if (!lease?.length) return null;
    const time = byLease.get(latin1(lease)) ?? ask(key, lease);
    byLease.set(latin1(lease), time);
    return time;
  };
  await Promise.all(entries.map(async (entry) => entry && Object.assign(entry, { timeLeftMs: await timeOf(entry) })));
}

/** Only the text tells a lease that has ended from one that another client has chosen. It is frozen at these levels. */
function leftMsOf(result: StoreResult): number {
  if (result.type === "lease") return result.lease.leftMs;
  if (result.type !== "refused") throw refusal(result);
  if (result.code === "NOT_PERMITTED" || reportsForeignLease(result.message)) throw levelTooLow(SINCE.sharedLeases);
  if (result.code === "LEASE_NOT_FOUND") return 0;
  throw refusal(result);
}
