/** The host's interface for health checks and reports (process/host.ts). */

import type { DiskShortage } from "../../platform/disk-space.ts";
import type { Alarm, TransferProgress } from "../../protocol/status.ts";
import type { DiskUse, Storage } from "../../storage/base/contract.ts";
import type { Views } from "../membership/views.ts";
import type { Gateway, Links } from "../network/base/contract.ts";
import type { Driver } from "../replica/driver.ts";
import type { Executor } from "../service/executor.ts";
import type { Transfer } from "../transfer/transfer.ts";

export interface HostView {
  readonly stage: Stage;
  readonly views: Views;
  readonly recovery: TransferProgress | null;
  readonly alarms: readonly Alarm[];
  /** True if the disk is full or below `diskReserveBytes`, so commands that add to the state are refused. */
  diskLow: boolean;
  /** What the alarm of a low disk names. */
  set diskLowOn(shortage: DiskShortage);
  checkHeap(): void;
  checkInvitations(): void;
  /** Reports, in the alarm and the log, that the replica votes again after a repair or a rollback. */
  checkRecovery(): void;
  /** Halts the replica if its stores were deleted from the disk, and flushes a store that has lost its log file. */
  checkStores(): Promise<void>;
  diskUse(): Promise<DiskUse>;
  readonly lastDiskUse: DiskUse;
  /** Accepts the signed invitation of a future member. False if it is not valid. */
  invite(bytes: Uint8Array): boolean;
}

export type Stage =
  | { readonly type: "opening" }
  | { readonly type: "transfer"; readonly transfer: Transfer; readonly storage: Storage; readonly links: Links }
  | {
      readonly type: "replica";
      readonly replica: Driver;
      readonly executor: Executor;
      readonly storage: Storage;
      readonly links: Links;
      readonly gateway: Gateway;
    }
  | { readonly type: "full" }
  | { readonly type: "ended" };
