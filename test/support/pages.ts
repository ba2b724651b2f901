/** The code and the commands that a page of the manual shows. */
import { readFileSync } from "node:fs";

const ROOT = new URL("../..", import.meta.url);

const textOf = (page: string): string => readFileSync(new URL(page, ROOT), "utf8");

/** The text from a heading to the next one. @throws Error if the page lacks the heading */
export function sectionOf(page: string, heading: string): string {
  const section = textOf(page)
    .split(/^#+ /m)
    .find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no heading "${heading}"`);
  return section;
}

/** The `kv` and `kv-server` commands that begin with `start`, in blocks and inline. @throws Error if there is none */
export function commandsIn(text: string, start: string): [string, ...string[]] {
  const all = [...text.matchAll(/(?:^ *|`)(kv[ -][^`#\n]*)/gm)].map(([, command = ""]) => command.trim());
  const [first, ...others] = all.filter((command) => command.startsWith(start));
  if (first === undefined) throw new Error(`there is no "${start}" in: ${text}`);
  return [first, ...others];
}

/**
 * The fenced blocks of one language. `page` is a path from the root of the repository, or a file URL.
 * @throws Error if there is none
 */
export function blocksOf(page: string, language: string): string[] {
  const text = textOf(page);
  const blocks = [...text.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, "gms"))].map(
    ([, code = ""]) => code,
  );
  if (blocks.length === 0) throw new Error(`${page} has no block of ${language}`);
  return blocks;
}

/** Pages whose TypeScript blocks together are one program. */
export const PROGRAM_PAGES = ["README.md", "docs/guides/sdk.md", "docs/reference/sdk-details.md"];

export const programOf = (page: string): string => blocksOf(page, "ts").join("\n");

export interface Step {
  /** The word before the "$", or empty. */
  readonly prompt: string;
  readonly command: string;
  /** Its whole stdout. In the page, "…" stands for any text within a line, and alone for any lines. */
  readonly output: RegExp;
}

/**
 * The commands after "$ " in the `console` blocks of a page. A command includes its here-document, which ends with END.
 */
export function stepsOf(page: string): Step[] {
  const parts = blocksOf(page, "console")
    .join("")
    .split(/^(?=[a-z]*\$ )/m);
  return parts.map((part) => {
    const [, prompt = "", command = "", shown = ""] =
      /^([a-z]*)\$ ([^\n]*<<'END'\n.*?\nEND|[^\n]*)\n(.*)$/s.exec(part) ?? [];
    const pattern = shown
      .replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")
      .replace(/^…\n/gm, "(?:.*\n)*")
      .replaceAll("…", ".*");
    return { prompt, command, output: new RegExp(`^${pattern}$`) };
  });
}
