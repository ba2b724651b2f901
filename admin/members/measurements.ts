/** Disk use and round-trip times in the replicas' reports, for `kv status` and the console. Runs in browsers. */

import type { ReportedStatus } from "../../protocol/status.ts";
import type { StatusAnswer } from "./replica-status.ts";

/** What replica `from` reports about its link to `to`. */
export interface RoundTrip {
  readonly from: number;
  readonly to: number;
  readonly milliseconds: number;
}

/** Includes the old stores that `kv recover` has moved aside. */
export function bytesOnDisk(disk: NonNullable<ReportedStatus["disk"]>): number {
  const { journalBytes, stateBytes, stagingBytes = 0, asideBytes = 0 } = disk;
  return journalBytes + stateBytes + stagingBytes + asideBytes;
}

/** At most one for each ordered pair of the replicas that were asked. */
export function roundTripsIn(answers: readonly StatusAnswer[]): RoundTrip[] {
  return answers.flatMap(({ replica: from, status }) =>
    answers.flatMap(({ replica: to }) => {
      const milliseconds = status?.peers?.find(({ replica }) => replica === to)?.roundTripMs ?? null;
      return from === to || milliseconds === null ? [] : [{ from, to, milliseconds }];
    }),
  );
}

/** For example `0.25`, `4.1` or `120`. */
export function millisecondsText(milliseconds: number): string {
  return milliseconds.toFixed(milliseconds < 1 ? 2 : milliseconds < 10 ? 1 : 0);
}
