/** `kv proposal log`: prints past administrative and membership changes, in the format of a proposal's review. */

import type { Governance } from "../../admin/governance.ts";
import type { LoggedChange } from "../../admin/logged-change.ts";
import { descriptionLines } from "../../admin/review/describe.ts";
import type { Description } from "../../admin/review/description.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { printableText, tableText, timeText } from "../terminal/text.ts";
import type { Invocation } from "./connection.ts";
import { linesText } from "./text.ts";
import { HIDDEN_VALUES, hidesValues, jsonFor, stepFor } from "./values.ts";

interface Entry
  extends Pick<Description, "type" | "title" | "fields" | "withoutValues">,
    Omit<LoggedChange, "timestampMs" | "description"> {
  readonly time: string;
  readonly executed: boolean;
}

const MISSING = {
  cut: "the oldest changes were dropped from this log, except membership changes",
  "before-level-6": "below level 6, only membership changes are recorded",
} as const;

export interface Log {
  /** Newest first. */
  readonly entries: readonly Entry[];
  readonly missing: keyof typeof MISSING | null;
}

export async function logOf(governance: Governance, limit = Number.MAX_SAFE_INTEGER): Promise<Log> {
  const { entries, missing } = await governance.log({ limit });
  return { entries: entries.slice(0, limit).map(entryOf), missing };
}

function entryOf({ instance, timestampMs, description, refusal, ...signed }: LoggedChange): Entry {
  const { type, title, fields, withoutValues } = description;
  const outcome = { executed: refusal === null, refusal: refusal && printableText(refusal) };
  return {
    instance,
    time: timeText(timestampMs),
    ...outcome,
    ...signed,
    type,
    title,
    fields,
    ...(withoutValues && { withoutValues }),
  };
}

export function logText(invocation: Invocation, log: Log): string {
  const { format } = invocation;
  if (format === "json") return `${jsonFor(invocation, log)}\n`;
  const { entries, missing } = log;
  const end = missing === null ? "" : `note: ${MISSING[missing]}\n`;
  if (entries.length === 0) return `no changes are recorded\n${end}`;
  const signed = ({ signers }: Entry): string => signers.map(({ name, key }) => shownName(name, key)).join(", ");
  const what = ({ title, refusal }: Entry): string => (refusal === null ? title : `refused (${refusal}): ${title}`);
  if (format === "table") {
    const rows = entries.map((entry) => [entry.time, `${entry.instance}`, what(entry), signed(entry)]);
    return tableText(["TIME", "INSTANCE", "CHANGE", "SIGNED BY"], rows) + end;
  }
  const lines = entries.flatMap((entry) => {
    const fields = [{ label: "signed by", value: signed(entry) }, ...stepFor(invocation, "stdout", entry).fields];
    return descriptionLines({ title: `${entry.time} ${what(entry)}`, fields, notes: [] });
  });
  const hidden = hidesValues(invocation, "stdout", entries) ? [`note: ${HIDDEN_VALUES}`] : [];
  return linesText([...lines, ...hidden]) + end;
}
