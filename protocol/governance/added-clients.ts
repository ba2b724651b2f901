/** The clients that a party adds by itself (docs/internals/rules.md, "A party's own clients"). */
import type { Digest } from "../base/bytes.ts";
import { Writer } from "../base/layout.ts";
import { writeTag } from "../ordering/view.ts";

/** The bytes that a new client's key must sign, so that a party cannot add a key that it does not hold. */
export function consentBytes({ cluster, parent }: { readonly cluster: Digest; readonly parent: Digest }): Uint8Array {
  return writeTag(new Writer(128), "quorate/add-client/1", cluster).rawLatin1(parent).finish();
}
