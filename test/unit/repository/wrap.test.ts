import { expect, it } from "vitest";
import { wrapFile } from "../../../build/wrap/files.ts";
import { wrapLines } from "../../../build/wrap/prose.ts";

const wrap = (text: string) => wrapLines(text.split("\n"), 12).join("\n");

it.each([
  ["refills only a paragraph with a long line", "one two three\nfour\n\na\nb", "one two\nthree four\n\na\nb"],
  ["indents the rest of a list item", "1. one two three\n2. four", "1. one two\n   three\n2. four"],
  ["continues a quotation", "> one two three", "> one two\n> three"],
  ["breaks no link or code span", "see [a b c](d) `kv get key`", "see\n[a b c](d)\n`kv get key`"],
  ["begins no list by accident", "it is level 10. So", "it is\nlevel 10. So"],
  ["keeps a number with its unit", "it takes 10 ms", "it takes\n10 ms"],
])("wrapping %s", (_, text, wrapped) => {
  expect(wrap(text)).toBe(wrapped);
  expect(wrap(wrapped)).toBe(wrapped);
});

it.each([
  "| one | two | three |",
  "# one two three",
  "```\none two three\n```",
  "Run:\n  one two three",
  "@example\none two three",
])("wrapping leaves %j alone", (text) => expect(wrap(text)).toBe(text));

it("wrapping changes a file's comments, but not its code", () => {
  const words = "word ".repeat(23).trim();
  const code = `run("${words} // ${words}");\n`;
  expect(wrapFile("a.ts", `  /** ${words} more. @throws Error */\n// ${words} more\n${code}`)).toBe(
    `  /**\n   * ${words}\n   * more.\n   * @throws Error\n   */\n// ${words}\n// more\n${code}`,
  );
  expect(wrapFile("a.sh", `#!/bin/sh\n# ${words} more\n`)).toBe(`#!/bin/sh\n# ${words}\n# more\n`);
});
