/** Changes of keys for `kv watch` and `kv history`. The text form is safe for a terminal; JSON keeps every byte. */
import type { LeaseId } from "../../client/base/lease.ts";
import { bytesField } from "../../protocol/base/bytes.ts";
import { type ShownStamp, stampCells, stampFields } from "./result-text.ts";
import { printable } from "./text.ts";

/** `value` is missing when only keys were requested. */
export type ShownChange = ShownStamp & { readonly keyBytes: Uint8Array; readonly revision: bigint } & (
    | {
        readonly type: "put";
        readonly value?: Uint8Array;
        readonly createRevision: bigint;
        readonly version: bigint;
        readonly lease?: LeaseId | null;
      }
    | { readonly type: "delete" }
  );

export function changeLine(change: ShownChange, { stamps = false } = {}): string {
  const stamp = stamps ? stampCells(change) : [];
  return [String(change.revision), ...stamp, change.type, printable(change.keyBytes), ...shownValue(change)].join("\t");
}

export function shownValue(change: ShownChange): string[] {
  return change.type === "put" && change.value ? [printable(change.value)] : [];
}

export function changeJson(change: ShownChange): string {
  const { type, keyBytes } = change;
  const shown = { type, ...bytesField("key", keyBytes) };
  const revision = String(change.revision);
  if (change.type === "delete") return JSON.stringify({ ...shown, revision, ...stampFields(change) });
  const { value, createRevision, version, lease } = change;
  return JSON.stringify({
    ...shown,
    ...(value ? bytesField("value", value) : {}),
    revision,
    createRevision: String(createRevision),
    version: Number(version),
    ...(lease ? { lease } : {}),
    ...stampFields(change),
  });
}

export function progressLine(revision: bigint): string {
  return `${revision}\tprogress`;
}

export function progressJson(revision: bigint): string {
  return JSON.stringify({ type: "progress", revision: String(revision) });
}
