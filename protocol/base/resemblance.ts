/** Recognizes a misspelling of a known name. */

/** The nearest known name within `errorsMax` typing errors. Case and punctuation do not count. */
export function closest(name: string, known: readonly string[], errorsMax: number): string | null {
  const letters = (text: string): string => text.toUpperCase().replace(/[^A-Z0-9]/g, "");
  const typed = letters(name);
  const near = known
    .filter((other) => Math.abs(letters(other).length - typed.length) <= errorsMax)
    .map((other) => ({ other, errors: editDistance(typed, letters(other)) }))
    .filter(({ errors }) => errors <= errorsMax);
  return near.sort((a, b) => a.errors - b.errors)[0]?.other ?? null;
}

function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, length) => length);
  for (const [at, letter] of [...from].entries()) {
    const next = [at + 1];
    for (const [column, other] of [...to].entries()) {
      const replaced = (row[column] ?? 0) + (letter === other ? 0 : 1);
      next.push(Math.min(replaced, (row[column + 1] ?? 0) + 1, (next[column] ?? 0) + 1));
    }
    row = next;
  }
  return row[to.length] ?? 0;
}
