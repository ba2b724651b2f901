/** Colours the lines of a difference, and marks what changes in them. The text stays that of `kv`. */
import { commonEnds } from "../../../../admin/review/value-words.ts";
import { type Child, make } from "../dom.ts";

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;
/** A value ends at the first ` -> ` or `; ` outside of quotes. */
const VALUE = `(?:${QUOTED}|[^" ;]| (?!->))+`;
const SHORT_CHANGE = new RegExp(String.raw`^(~ ${QUOTED}(?: \(hex \w+\))?: )(${VALUE}) -> (${VALUE})(.*)$`);
const ROW = /^( {2}[-+] (?: *\d+: )?)(.*)$/;
const TONES: Readonly<Record<string, string>> = { "+": "added", "-": "removed", "~": "changed" };

export function changesList(lines: readonly string[]): HTMLElement {
  const partners = partnersIn(lines);
  const rows = lines.map((line, at) =>
    make(
      "li",
      { class: TONES[line.trimStart().charAt(0)] ?? "equal" },
      make("code", {}, ...partsOf(line, partners.get(at))),
    ),
  );
  return make("ol", { class: "difference" }, ...rows);
}

/** Pairs the rows that are removed with those that are added in their place. */
function partnersIn(lines: readonly string[]): Map<number, string> {
  const partners = new Map<number, string>();
  let [removed, added]: [number[], number] = [[], 0];
  for (const [at, line] of lines.entries()) {
    if (line.startsWith("    (")) continue;
    if (line.startsWith("  + ")) {
      const other = removed[added++];
      if (other !== undefined) partners.set(at, lines[other] as string).set(other, line);
      continue;
    }
    const isRemoved = line.startsWith("  - ");
    if (added > 0 || !isRemoved) [removed, added] = [[], 0];
    if (isRemoved) removed.push(at);
  }
  return partners;
}

function partsOf(line: string, partner = ""): Child[] {
  const [, head = "", older, newer, rest = ""] = SHORT_CHANGE.exec(line) ?? [];
  if (older && newer && !older.startsWith("(")) {
    const [from, to] = [marked(older, newer, "old"), marked(newer, older, "new")];
    return [head, ...from, " -> ", ...to, rest];
  }
  const [[, sign = "", text], [, , other]] = [ROW.exec(line) ?? [], ROW.exec(partner) ?? []];
  if (text === undefined || other === undefined) return [line];
  return [sign, ...marked(text, other, line.startsWith("  -") ? "old" : "new")];
}

function marked(text: string, other: string, side: "old" | "new"): Child[] {
  const { start, end } = commonEnds(text, other);
  const part = text.slice(start, text.length - end);
  return [
    text.slice(0, start),
    part === "" ? null : make("mark", { class: side }, part),
    text.slice(text.length - end),
  ];
}
