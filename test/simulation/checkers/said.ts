import type { Digest } from "../../../protocol/base/bytes.ts";

export interface Accepted {
  readonly instance: number;
  readonly regency: number;
  readonly digest: Digest;
}

/** What left one replica in one view, in all its processes and on all its disks. */
export class Said {
  /** Digest by kind and place. */
  readonly statements = new Map<string, Digest>();
  /** The newest ACCEPT of each regency. */
  readonly accepted = new Map<number, Accepted>();
  /** The highest regency of a STOPDATA, or -1. */
  stopped = -1;
  /** The highest regency of a STOP. */
  requested = 0;
  /** The highest regency and instance of a PROPOSE, SYNC, vote or STOPDATA. */
  regency = 0;
  instance = 0;
}
