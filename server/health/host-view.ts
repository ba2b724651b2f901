/** The part of the host (process/host.ts) that health checks and reports use. The host runs one stage after the other. */
import type { DiskUse, Storage } from "../../storage/base/contract.ts";
import type { Views } from "../membership/views.ts";
import type { Gateway, Links } from "../network/base/contract.ts";
import type { Alarm } from "../ports/alarm.ts";
import type { Driver } from "../replica/driver.ts";
import type { Executor } from "../service/executor.ts";
import type { Transfer, TransferProgress } from "../transfer/transfer.ts";

export interface HostView {
  readonly stage: Stage;
  readonly views: Views;
  readonly recovery: TransferProgress | null;
  readonly alarms: readonly Alarm[];
  /** True while the disk is full, or has less free space than `diskReserveBytes`. Then commands that add to the state are refused. */
  diskLow: boolean;
  /**
   * Refuses commands that add keys while the heap is almost full. Ends this replica when the state of the cluster does not fit in the heap.
   */
  lookAtHeap(): void;
  /** Closes the links to replicas whose invitations have ended. */
  lookAtInvitations(): void;
  /** Ends a replica whose stores were deleted from the disk. */
  lookAtStores(): Promise<void>;
  diskUse(): Promise<DiskUse>;
  /** Takes a signed invitation of a replica that will become a member. Returns false if the invitation is not valid. */
  invite(bytes: Uint8Array): boolean;
}

/** The stage that runs at the moment. */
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
