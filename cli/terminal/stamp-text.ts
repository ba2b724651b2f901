/** Who made a change, and when, in each output format. */
import type { Stamped } from "../../client/base/kv-types.ts";
import { shownName } from "../../protocol/governance/names.ts";

export interface ShownStamp extends Stamped {
  readonly writerName?: string | null;
}

export const STAMP_HEADINGS = ["TIME", "WRITER"];
/** The JSON fields of a stamp, as listed in help texts. */
export const STAMP_FIELDS =
  '"timeMs", "writer" (a client id, or null if a lease ended) and, if it has one, "writerName"';

/** Empty for a version without a stamp. */
export function stampFields({ timeMs, writer = null, writerName }: ShownStamp): object {
  return typeof timeMs === "number" ? { timeMs, writer, ...(writerName ? { writerName } : {}) } : {};
}

export function stampCells({ timeMs, writer, writerName }: ShownStamp): [time: string, writer: string] {
  if (typeof timeMs !== "number") return ["-", "-"];
  // With a local read, a faulty replica could send an invalid date.
  return [new Date(timeMs).toJSON() ?? String(timeMs), writer ? shownName(writerName, writer) : "(lease ended)"];
}
