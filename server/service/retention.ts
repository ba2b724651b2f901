/**
 * The setting that says how much history (old changes) the service keeps. This setting is part of the replicated state (docs/internals/store.md,
 * "History"). From level 2 on, administrators can change the setting. Until they change it, the service uses the defaults.
 *
 * The entry is in the name space `m` (state.ts) and has the name `history`:
 *
 *   mhistory -> seconds, changes, bytes (u53 each)
 */

import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { ETCD_LEVEL } from "../../protocol/base/levels.ts";
import { HISTORY_LIMITS } from "../../protocol/base/limits.ts";
import type { AdministrationResult } from "../../protocol/ordering/administration.ts";
import { decodeRetention, encodeRetention, type Retention } from "../../protocol/ordering/retention.ts";
import { administrationRefused } from "./administration.ts";
import type { Service } from "./contract.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export const RETENTION_KEY = `${META_SPACE}history`;

const { seconds, changes, bytes } = HISTORY_LIMITS;
const TOO_LOW = administrationRefused(
  "INVALID_ARGUMENT",
  `the history must keep at least ${seconds.min} seconds, ${changes.min} changes and ${bytes.min} bytes`,
);

/** Returns true if watches could end because the history is too short for them. */
function isTooLow(retention: Retention): boolean {
  return retention.seconds < seconds.min || retention.changes < changes.min || retention.bytes < bytes.min;
}

export class HistoryRetention {
  readonly #service: Service;
  /** The new setting, if it is not written into the state yet. Otherwise null. */
  #changed: Retention | null = null;

  constructor(service: Service) {
    this.#service = service;
  }

  /** Carries out a HISTORY statement, which says how much history to keep. `level` is the level in force. */
  change(body: Uint8Array, level: number): AdministrationResult {
    if (!this.#service.retain) return administrationRefused("REFUSED", "this service keeps no history");
    const retention = decoded(() => decodeRetention(body));
    if (isRejection(retention)) {
      return administrationRefused(
        "INVALID_ARGUMENT",
        `the bytes say of no history how much to keep (${retention.code})`,
      );
    }
    if (level >= ETCD_LEVEL && isTooLow(retention)) return TOO_LOW;
    this.#service.retain(retention);
    this.#changed = retention;
    return { type: "executed" };
  }

  /** Loads the stored setting, and passes it to the service. @throws Malformed if its bytes are invalid */
  load(value: Uint8Array): void {
    this.#service.retain?.(decodeRetention(value));
  }

  writeChanges(state: ReplicatedState): void {
    if (this.#changed) state.set(RETENTION_KEY, encodeRetention(this.#changed));
    this.#changed = null;
  }
}
