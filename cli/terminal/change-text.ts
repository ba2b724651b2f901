/**
 * Formats changes of keys for `kv watch` and `kv history`. A text line cannot control a terminal, and the JSON form contains every byte of
 * keys and values.
 */
import type { LeaseId } from "../../client/base/lease.ts";
import { bytesField } from "../../protocol/base/bytes.ts";
import { printable } from "./text.ts";

/** A change, as the SDK returns it. `value` is missing when only keys were requested. */
export type ShownChange = { readonly keyBytes: Uint8Array; readonly revision: bigint } & (
  | {
      readonly type: "put";
      readonly value?: Uint8Array;
      readonly createRevision: bigint;
      readonly version: bigint;
      readonly lease?: LeaseId | null;
    }
  | { readonly type: "delete" }
);

/** Returns a line with the revision, `put` or `delete`, the key, and the value of a put, with tabs between them. */
export function changeLine(change: ShownChange): string {
  return [String(change.revision), change.type, printable(change.keyBytes), ...shownValue(change)].join("\t");
}

export function shownValue(change: ShownChange): string[] {
  return change.type === "put" && change.value ? [printable(change.value)] : [];
}

export function changeJson(change: ShownChange): string {
  const { type, keyBytes } = change;
  const shown = { type, ...bytesField("key", keyBytes) };
  const revision = String(change.revision);
  if (change.type === "delete") return JSON.stringify({ ...shown, revision });
  const { value, createRevision, version, lease } = change;
  return JSON.stringify({
    ...shown,
    ...(value ? bytesField("value", value) : {}),
    revision,
    createRevision: String(createRevision),
    version: Number(version),
    ...(lease ? { lease } : {}),
  });
}
