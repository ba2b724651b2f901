/**
 * Makes all changes of a plan in one transaction, or proposes them as one joint write. Either succeeds only if no
 * permanent key under the prefix has changed since the plan was made.
 */
import type { JointChange } from "../../admin/route/joint-steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { REQUEST_BYTES_MAX, TXN_COMPARED_KEYS_MAX, TXN_LIST_MAX, TXN_PARTS_MAX } from "../../protocol/base/limits.ts";
import type { BytesKv } from "../cluster/session.ts";
import { awaitsHistory } from "../import/records.ts";
import { printable } from "../terminal/text.ts";
import { operationOf } from "./changes.ts";
import { type Guard, type Guarded, readGuard } from "./guard.ts";

/** Loose keys that appear and disappear can fail the guard. A new guard then allows for them. */
const ATTEMPTS_MAX = 64;
/** What the encoding adds to each operation or condition, and to the request. */
const PART_BYTES = 24;
const HEAD_BYTES = 4_096;

export interface Deploy extends Guarded {
  readonly guard: Guard;
}

/** Why one transaction cannot hold the deploy, or null. */
export function excessOf({ changes, guard: { conditions, keys } }: Deploy): string | null {
  if (keys > TXN_COMPARED_KEYS_MAX) return `it can guard ${TXN_COMPARED_KEYS_MAX} keys, and the prefix has ${keys}`;
  if (conditions.length > TXN_LIST_MAX) return "too many other keys lie between the settings";
  const most = TXN_PARTS_MAX - conditions.length - Math.ceil(changes.length / TXN_LIST_MAX);
  if (changes.length > most) return `it can make ${most} changes, and there are ${changes.length}`;
  const sizes = [
    ...changes.map(({ key, value }) => key.length + (value?.length ?? 0)),
    ...conditions.map(({ of }) => (of instanceof Uint8Array ? 2 * of.length : boundBytes(of))),
  ];
  const bytes = sizes.reduce((sum, size) => sum + size + PART_BYTES, HEAD_BYTES);
  return bytes > REQUEST_BYTES_MAX ? `it can have ${REQUEST_BYTES_MAX} bytes, and would have ${bytes}` : null;
}

/**
 * Returns false if loose keys have failed every attempt. `onWait` is as for `makeChanges`.
 * @throws QuorateError CONFLICT, and the errors of a transaction
 */
export async function deploy(kv: BytesKv, planned: Deploy, onWait: (why: string) => void): Promise<boolean> {
  const { prefix, changes } = planned;
  const lists = Array.from({ length: Math.ceil(changes.length / TXN_LIST_MAX) }, (_, at) =>
    kv.txn().do(...changes.slice(at * TXN_LIST_MAX, (at + 1) * TXN_LIST_MAX).map(operationOf)),
  );
  let { guard } = planned;
  for (let attempt = 1, waits = 0; attempt <= ATTEMPTS_MAX && guard.version === planned.guard.version;) {
    try {
      const transaction = kv.txn().if(...guard.conditions);
      if ((await transaction.do(...lists).commit()).succeeded) return true;
    } catch (error) {
      if (await awaitsHistory(error, waits++ === 0 ? onWait : undefined)) continue;
      throw error;
    }
    attempt++;
    guard = await readGuard(kv, planned);
  }
  if (guard.version === planned.guard.version) return false;
  const message = `under ${printable(prefix)}, a key has changed since the preview; nothing was changed; run the command again, or use kv import if that key changes all the time`;
  throw new QuorateError("CONFLICT", message);
}

/** The same state and file give the same bytes, so a second run can find its proposal. */
export function jointChangeOf({ changes, guard }: Deploy): JointChange {
  return { type: "write", compare: false, if: guard.conditions, do: changes.map(operationOf) };
}

function boundBytes(bounds: object | string): number {
  return Object.values(bounds).reduce((sum: number, { length }: Uint8Array) => sum + length, 0);
}
