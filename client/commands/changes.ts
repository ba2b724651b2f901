/** Converts changes, as replicas send them, to the objects of `Kv.history` and `Kv.watch`. */

import { hex } from "../../protocol/base/bytes.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { textOfKey } from "../base/arguments.ts";
import { type Decoding, undecoded } from "./decoding.ts";
import { sifted } from "./invalid.ts";
import type { Scope } from "./scope.ts";
import { withStamp } from "./stamps.ts";
import type { Deletion, KeyPut, Put } from "./watch-types.ts";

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
