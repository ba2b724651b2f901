/** Elements shared by the governance pages. Text from other parties is always rendered as a text node. */
import type { Description, Field } from "../../../../admin/review/description.ts";
import { shownName } from "../../../../protocol/governance/names.ts";
import type { Named, ReadProblem } from "../../api.ts";
import { type Attributes, button, type Child, make, write } from "../dom.ts";

const COPIED_MS = 2_000;

export type CommandOf = (purpose: string, words: string) => HTMLElement;

export function commandsWith(options: string): CommandOf {
  return (purpose, words) => {
    const copy = button("Copy", () => void copyBeside(copy), { "aria-label": `Copy the command: ${purpose}` });
    const parts = `kv ${words} ${options}`.split(/( )/).map((part) => (part === " " ? part : make("span", {}, part)));
    const line = make("div", {}, make("code", {}, ...parts), copy);
    return make("div", { class: "command" }, make("p", {}, purpose), line);
  };
}

/** If clipboard access is denied, selects the command for manual copying. */
async function copyBeside(copy: HTMLElement): Promise<void> {
  const code = copy.previousElementSibling as Element;
  try {
    await navigator.clipboard.writeText(code.textContent ?? "");
  } catch {
    getSelection()?.selectAllChildren(code);
    return;
  }
  write(copy, "Copied");
  setTimeout(() => write(copy, "Copy"), COPIED_MS);
}

export function heading(title: string, ...about: Child[]): HTMLElement {
  return make("header", {}, make("h1", {}, title), about.length > 0 ? make("p", {}, ...about) : null);
}

export function section(title: string, ...children: Child[]): HTMLElement {
  return make("section", { "data-id": title }, make("h2", {}, title), ...children);
}

export function quiet(...children: Child[]): HTMLElement {
  return make("p", { class: "quiet" }, ...children);
}

export function who({ name, key }: Named): HTMLElement {
  return make("span", { class: "who", title: key }, shownName(name, key));
}

export function whoAll(all: readonly Named[]): Child[] {
  return all.flatMap((each, index) => [index === 0 ? null : ", ", who(each)]);
}

export function counted(count: number, noun: string): string {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}

export interface TableRow {
  readonly attributes?: Attributes;
  /** The first cell names the row. */
  readonly cells: readonly (readonly Child[])[];
}

/** In a narrow window each row becomes a block, and each cell shows the name of its column. */
export function table(label: string, columns: readonly string[], rows: readonly TableRow[]): HTMLElement {
  const rowOf = ({ attributes = {}, cells }: TableRow): HTMLElement =>
    make(
      "tr",
      attributes,
      ...cells.map((cell, at) =>
        at === 0 ? make("th", { scope: "row" }, ...cell) : make("td", { "data-column": columns[at] }, ...cell),
      ),
    );
  const heads = make("tr", {}, ...columns.map((name) => make("th", { scope: "col" }, name)));
  return make(
    "table",
    { class: "listing", "aria-label": label },
    make("thead", {}, heads),
    make("tbody", {}, ...rows.map(rowOf)),
  );
}

export function fields(all: readonly Field[]): HTMLElement {
  const pairs = all.flatMap(({ label, value }) => [make("dt", {}, label), make("dd", {}, value)]);
  return make("dl", { class: "fields" }, ...pairs);
}

export function described({ fields: signed, notes, fault }: Description, more: readonly Field[] = []): Child[] {
  return [
    fields([...signed, ...more]),
    ...notes.map((note) => quiet(sentence(note))),
    fault === null ? null : make("p", { class: "problem" }, sentence(fault)),
  ];
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Capitalizes the first word only if it cannot be a name. */
export function sentence(text: string): string {
  return `${/^(?:the|this|it|its|a|an|no|only|every|all|with|if) /.test(text) ? capital(text) : text}.`;
}

const PROBLEMS: Readonly<Record<ReadProblem["cause"], readonly [title: string, todo: string]>> = {
  rights: [
    "Your key may not read this",
    "This requires an administrator, or a client that may read every key. Start kv ui with --identity and such a key. An administrator's key stays in kv ui, and never enters the browser.",
  ],
  quorum: ["No quorum of replicas is responding", "The page shows only what a quorum confirms. It keeps trying."],
  unknown: [
    "There is no such proposal",
    "Replicas delete a proposal some time after it has expired. If it was executed, its steps are listed in the record.",
  ],
  other: ["This cannot be read", "The page keeps trying."],
};

export function problemNote({ cause, text }: ReadProblem): HTMLElement {
  const [title, todo] = PROBLEMS[cause];
  return make(
    "div",
    { class: "notice", role: "status" },
    make("h2", {}, title),
    make("p", {}, todo),
    cause === "quorum" || cause === "other" ? quiet(`${capital(text)}.`) : null,
  );
}
