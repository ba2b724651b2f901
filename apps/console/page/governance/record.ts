/** The page "Record": what administrators have changed, when, and who signed it. */

import type { ChangeLog, LoggedChange } from "../../../../admin/logged-change.ts";
import { timeText } from "../../../../client/base/text.ts";
import { addressOf } from "../address.ts";
import { type Child, make, time } from "../dom.ts";
import { capital, described, heading, quiet, whoAll } from "./parts.ts";

const MISSING: Readonly<Record<NonNullable<ChangeLog["missing"]>, string>> = {
  cut: "The record was full, so older entries were dropped, except changes to members and administrators.",
  "before-level-6": "Below level 6, only changes of members and administrators are recorded.",
};

export function recordPage({ entries, before, missing }: ChangeLog, { isNewest }: { isNewest: boolean }): Child[] {
  const link = (label: string, to: number | null): HTMLElement =>
    make("a", { class: "button", href: addressOf({ type: "record", before: to }), "data-id": label }, label);
  const about =
    entries.length > 0
      ? "What administrators have changed, newest first."
      : isNewest
        ? "No change by administrators is recorded yet."
        : "There are no older changes.";
  return [
    heading("Record", about),
    make("ol", { class: "record" }, ...entries.map(item)),
    before === null && missing !== null ? quiet(MISSING[missing]) : null,
    make(
      "div",
      { class: "choices" },
      isNewest ? null : link("Newest", null),
      before === null ? null : link("Older", before),
    ),
  ];
}

function item({ instance, timestampMs, number, notAfterMs, description, signers, refusal }: LoggedChange): HTMLElement {
  const summary = make(
    "summary",
    {},
    make("h3", {}, capital(description.title)),
    refusal === null ? null : make("p", { class: "problem" }, `Refused: ${refusal}`),
    make("p", { class: "facts" }, time(timestampMs), make("span", {}, "signed by ", ...whoAll(signers))),
  );
  const more = [
    { label: "number", value: String(number) },
    { label: "signature valid until", value: timeText(notAfterMs) },
    { label: "instance", value: String(instance) },
  ];
  return make(
    "li",
    { "data-id": `${instance} ${number}` },
    make("details", {}, summary, ...described(description, more)),
  );
}
