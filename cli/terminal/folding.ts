/**
 * Wraps long lines before the terminal would, and marks each continuation row. Otherwise a key, a value or a replica's
 * message could forge the start of a row.
 */
const CONTINUED = "  | ";
const TAB_COLUMNS = 8;

export function folded(line: string, columns: number): string {
  const mark = columns >= 2 * CONTINUED.length ? CONTINUED : "|";
  const rows: string[] = [];
  for (let rest = line; rest !== "";) {
    const start = rows.length === 0 ? "" : mark;
    const fitting = fittingPart(rest, { from: start.length, to: columns });
    const end = fitting.length === rest.length ? rest.length : breakIn(fitting);
    rows.push(start + rest.slice(0, end));
    rest = rest.slice(end);
  }
  return rows.join("\n");
}

/** The longest prefix that fits, at least one character. A non-ASCII character counts as two columns, the maximum. */
function fittingPart(text: string, { from, to }: { from: number; to: number }): string {
  let [column, length] = [from, 0];
  for (const character of text) {
    if (character === "\t") column += TAB_COLUMNS - (column % TAB_COLUMNS);
    else column += character < "\x80" ? 1 : 2;
    if (column > to && length > 0) break;
    length += character.length;
  }
  return text.slice(0, length);
}

/** Breaks before a suggested command or a word, so that it can be copied whole. */
function breakIn(row: string): number {
  const command = row.lastIndexOf(": kv ");
  return command >= 0 ? command + 2 : row.lastIndexOf(" ") + 1 || row.length;
}
