/** Wraps Markdown and the text of comments. Tables, headings, code and links are never broken. */

export const COLUMNS = 120;

/** The indentation and list marker that precede a line's text. */
const LEAD = /^(?:> )? *(?:(?:[-*]|\d+\.) +)?/;
/** Blank lines, tables, headings, HTML, link definitions, directives of tools, and columns aligned with spaces. */
const VERBATIM = /^\s*(?:$|[|#<]|>$|---|\[[^\]]+\]: |biome-ignore|shellcheck |@ts-|Tier: )|\S {3,}\S/;
const WORD = /(?:\[[^\]]*\]\([^)]*\)|``.*?``|`[^`]*`|[^ ])+/g;
/** At the start of a line, these words would begin a block or a TSDoc tag. */
const BLOCK_START = /^(?:[-+*=]+$|\d+[.)]$|[>|#<@])/;
const UNIT = /^(?:[mµ]?s|T|[kMG]B|[KMG]iB|Mbit\/s)[.,;:)]*$/;
/** In a comment, these begin a paragraph even without a blank line. */
const LABEL = /^\s*(?:@|Invariants?\b|[A-Z]\w+: )/;

interface Paragraph {
  readonly lines: string[];
  /** The indentation of continuation lines. Null if the lines must stay as they are. */
  readonly hanging: string | null;
}

const leadOf = (line: string): string => LEAD.exec(line)?.[0] ?? "";

export function wrapMarkdown(text: string): string {
  return wrapLines(text.split("\n"), COLUMNS).join("\n");
}

/** Refills only the paragraphs that have a longer line, so that an edit changes few lines. */
export function wrapLines(lines: readonly string[], columns: number): string[] {
  return splitParagraphs(lines).flatMap(({ lines, hanging }) =>
    hanging !== null && lines.some((line) => line.length > columns) ? fill(lines, hanging, columns) : lines,
  );
}

function splitParagraphs(lines: readonly string[]): Paragraph[] {
  const paragraphs: Paragraph[] = [];
  let [inFence, inExample] = [false, false];
  /** The indentations of the open list items. Text with any other is a code block. */
  const items = new Set<string>();
  for (const line of lines) {
    const lead = leadOf(line);
    const isItem = /[-*.]/.test(lead);
    const isFence = /^\s*```/.test(line);
    const last = paragraphs.at(-1);
    if (isFence) inFence = !inFence;
    if (!inFence && line.startsWith("@")) inExample = line.startsWith("@example");
    if (inFence || isFence || inExample || VERBATIM.test(line)) paragraphs.push({ lines: [line], hanging: null });
    else if (last?.hanging === lead && !LABEL.test(line)) last.lines.push(line);
    else {
      const hanging = line.startsWith("@") ? "  " : lead.replace(/[^>]/g, " ");
      if (lead === "") items.clear();
      if (isItem) items.add(hanging);
      paragraphs.push({ lines: [line], hanging: lead.startsWith(" ") && !items.has(hanging) ? null : hanging });
    }
  }
  return paragraphs;
}

function fill(lines: readonly string[], hanging: string, columns: number): string[] {
  const [first = "", ...words] = splitWords(lines.map((line) => line.slice(leadOf(line).length)).join(" "));
  const filled: string[] = [];
  let line = leadOf(lines[0] ?? "") + first;
  for (const word of words) {
    if (line.length + 1 + word.length <= columns) line += ` ${word}`;
    else {
      filled.push(line);
      line = hanging + word;
    }
  }
  return [...filled, line];
}

/** The pieces between which a line may end. */
function splitWords(text: string): string[] {
  const words: string[] = [];
  for (const [word] of text.matchAll(WORD)) {
    const last = words.at(-1);
    const staysWithLast = last !== undefined && (BLOCK_START.test(word) || (/\d$/.test(last) && UNIT.test(word)));
    words.push(staysWithLast ? `${words.pop()} ${word}` : word);
  }
  return words;
}
