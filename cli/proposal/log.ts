/** `kv proposal log`: the record and the view links, in the words that approvers see. */

import { type Description, describeStatement, descriptionLines } from "../../client/governance/describe.ts";
import type { Governance } from "../../client/governance/governance.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { Format } from "../terminal/io.ts";
import { printableText, tableText, timeText } from "../terminal/text.ts";
import { linesText } from "./text.ts";

const PAGE = 1_000;

interface Entry extends Pick<Description, "type" | "title" | "fields"> {
  readonly instance: number;
  readonly time: string;
  readonly executed: boolean;
  /** Why the cluster refused it. */
  readonly refusal: string | null;
  readonly signers: readonly { readonly key: string; readonly name: string | null }[];
  readonly number: number;
  readonly notAfterMs: number;
}

const MISSING = {
  cut: "the oldest changes were dropped from the record, except those of the view",
  "before-level-6": "below level 6, only changes of the view are recorded",
} as const;

export interface Log {
  /** Newest first. */
  readonly entries: readonly Entry[];
  readonly missing: keyof typeof MISSING | null;
}

export async function logOf(governance: Governance, limit = Number.POSITIVE_INFINITY): Promise<Log> {
  const names = await governance.names();
  const entries: Entry[] = [];
  let before: number | undefined;
  for (;;) {
    const page = await governance.log({ limit: Math.min(PAGE, limit - entries.length), before });
    const context = { crypto: nodeCrypto, chain: governance.known.chain, names };
    for (const { instance, timestampMs, statement, result } of page.entries) {
      const { type, title, fields } = describeStatement(context, statement);
      const { number, notAfterMs, signatures } = statement;
      const signers = signatures.map(({ key }) => ({ key: hex(key), name: names.get(hex(key)) ?? null }));
      const refusal = result.type === "refused" ? printableText(result.message) : null;
      const outcome = { instance, time: timeText(timestampMs), executed: refusal === null, refusal };
      entries.push({ ...outcome, signers, number, notAfterMs, type, title, fields });
    }
    if (page.before === null || entries.length >= limit)
      return { entries: entries.slice(0, limit), missing: page.missing };
    before = page.before;
  }
}

export function logText(log: Log, format: Format): string {
  if (format === "json") return `${JSON.stringify(log)}\n`;
  const { entries, missing } = log;
  const end = missing === null ? "" : `note: ${MISSING[missing]}\n`;
  if (entries.length === 0) return `no change is recorded\n${end}`;
  const signed = ({ signers }: Entry): string =>
    signers
      .map(({ name, key }) => shownName(name, key))
      .sort()
      .join(", ");
  const what = ({ title, refusal }: Entry): string => (refusal === null ? title : `refused (${refusal}): ${title}`);
  if (format === "table") {
    const rows = entries.map((entry) => [entry.time, `${entry.instance}`, what(entry), signed(entry)]);
    return tableText(["TIME", "INSTANCE", "CHANGE", "SIGNED BY"], rows) + end;
  }
  const lines = entries.flatMap((entry) => {
    const fields = [{ label: "signed by", value: signed(entry) }, ...entry.fields];
    return descriptionLines({ title: `${entry.time} ${what(entry)}`, fields, notes: [] });
  });
  return linesText(lines) + end;
}
