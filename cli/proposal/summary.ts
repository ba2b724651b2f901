/**
 * The effect of a proposal, for the lines directly above the question. A proposer can make the review as long as it likes,
 * but not the summary, which counts whatever it leaves out.
 */
import type { ClientList } from "../../client/admin/administration.ts";
import { quotedBytes, timeText } from "../../client/base/text.ts";
import type { Description } from "../../client/governance/describe.ts";
import type { Review } from "../../client/governance/review.ts";

const STEPS_MAX = 3;
/** In characters, for the prefixes of one right. */
const PREFIXES_LENGTH_MAX = 60;

export function changesRights({ type }: Description): boolean {
  return type === "grant" || type === "revoke";
}

/** `clients` is null if the present rights are not known. */
export function summaryLines({ title, steps }: Review, clients: ClientList | null): string[] {
  const changes = [...steps.entries()].filter(([, step]) => changesRights(step) && step.fault === null);
  const hidden = changes.length - STEPS_MAX;
  return [
    `summary: ${title}`,
    ...changes
      .slice(0, STEPS_MAX)
      .flatMap(([index, step]) => [
        ...(steps.length > 1 ? [`  step ${index + 1}: ${step.title}`] : []),
        `  before: ${rightsBefore(valuesOf(step, "client")[0], clients)}`,
        `  after:  ${rightsAfter(step)}`,
      ]),
    ...(hidden > 0 ? [`  NOT SHOWN: ${hidden} more of the steps that change rights; read them above`] : []),
  ];
}

function valuesOf({ fields }: Description, label: string): string[] {
  return fields.filter((field) => field.label === label).map(({ value }) => value);
}

function rightsBefore(id: string | undefined, list: ClientList | null): string {
  if (list === null) return "not known here";
  if (list.open) return "all rights, like every client of an open cluster";
  const client = list.clients.find((each) => each.id === id);
  if (client === undefined || client.state === "revoked" || client.state === "expired") return "no rights";
  const shown = (prefixes: readonly Uint8Array[]): string[] =>
    prefixes.map((prefix) => (prefix.length === 0 ? "every key" : quotedBytes(prefix)));
  return rightsText(shown(client.read), shown(client.write), client.expiresMs ? timeText(client.expiresMs) : "never");
}

function rightsAfter(step: Description): string {
  if (step.type === "revoke") return "no rights";
  return rightsText(valuesOf(step, "read"), valuesOf(step, "write"), valuesOf(step, "expires").join(""));
}

function rightsText(read: readonly string[], write: readonly string[], expires: string): string {
  return `read ${prefixesText(read)}; write ${prefixesText(write)}; expires ${expires}`;
}

/** The shortest come first, because they cover the most keys. */
function prefixesText(prefixes: readonly string[]): string {
  const shown: string[] = [];
  for (const prefix of prefixes.toSorted((a, b) => a.length - b.length)) {
    if ([...shown, prefix].join(", ").length > PREFIXES_LENGTH_MAX) break;
    shown.push(prefix);
  }
  const hidden = prefixes.length - shown.length;
  if (hidden > 0) shown.push(`${hidden} ${hidden === 1 ? "prefix" : "prefixes"} NOT SHOWN`);
  return shown.join(", ") || "nothing";
}
