/** Wraps a file's prose, or the comments that have lines of their own. The formatter leaves both alone. */
import { COLUMNS, wrapLines, wrapMarkdown } from "./prose.ts";

const SLASH_COMMENTS = /\.(?:ts|mjs|go|pml)$/;
const HASH_COMMENTS = /\.(?:sh|ya?ml|service|timer)$|Containerfile$|^\.ci\/run$|^test\/scenario\/.*\.txt$/;

/** `path` is relative to the repository. */
export function canWrap(path: string): boolean {
  return path.endsWith(".md") || SLASH_COMMENTS.test(path) || HASH_COMMENTS.test(path);
}

export function wrapFile(path: string, text: string): string {
  if (path.endsWith(".md")) return wrapMarkdown(text);
  if (SLASH_COMMENTS.test(path))
    return wrapComments(unfoldLongComments(text), /^( *(?:\/\/| \*))(?: .*)?(?:\n\1(?: .*)?$)*$/gm);
  return wrapComments(text, /^( *#)(?: .*)?(?:\n\1(?: .*)?$)*$/gm);
}

/** Gives the delimiters and tags of a long one-line comment their own lines. */
function unfoldLongComments(text: string): string {
  return text.replace(
    /^( *)(\/\*\*?) ((?:(?!\*\/).)*) \*\/$/gm,
    (line, indent: string, start: string, body: string) => {
      if (line.length <= COLUMNS) return line;
      const parts = body.split(/ (?=@(?:throws|see|deprecated|returns) )/).map((part) => ` * ${part}`);
      return [start, ...parts, " */"].map((each) => indent + each).join("\n");
    },
  );
}

/** `block` matches consecutive lines with the same prefix, and captures that. */
function wrapComments(text: string, block: RegExp): string {
  return text.replace(block, (comment, prefix: string) => {
    const lines = comment.split("\n").map((line) => line.slice(prefix.length + 1));
    return wrapLines(lines, COLUMNS - prefix.length - 1)
      .map((line) => `${prefix} ${line}`.trimEnd())
      .join("\n");
  });
}
