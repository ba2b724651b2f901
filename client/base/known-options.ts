/**
 * Finds misspelt options. A misspelling such as `ifrevision` would silently turn a conditional write into an unconditional one. Each
 * unknown option causes one warning and no error, so that programs that pass additional options keep working.
 */

/** The names of all options of a call. The compiler checks that no name is missing. */
export type Known<O> = Readonly<Record<keyof Required<O>, true>>;

const WARNED_MAX = 100;
const warned = new Set<string>();

/** Warns about each name in `options` that is not in `known`. */
export function checkOptions<O extends object>(call: string, options: O, known: Known<O>): void {
  for (const name in options) if (!Object.hasOwn(known, name)) warn(call, name, Object.keys(known));
}

function warn(call: string, name: string, known: readonly string[]): void {
  const place = `${call}.${name}`;
  if (warned.has(place) || warned.size >= WARNED_MAX) return;
  warned.add(place);
  const meant = known.find((other) => resembles(other, name));
  const advice = meant ? `did you mean ${meant}?` : `it has ${known.join(", ")}`;
  const text = `${call}() has no option ${JSON.stringify(name)}, and ignores it; ${advice}`;
  const { process, console } = globalThis as {
    process?: { emitWarning?: (text: string, type: string) => void };
    console?: { warn(text: string): void };
  };
  if (process?.emitWarning) process.emitWarning(text, "QuorateWarning");
  else console?.warn(`quorate: ${text}`);
}

const letters = (name: string): string => name.toLowerCase().replace(/[^a-z]/g, "");

/** Returns true if the two names differ only in case and punctuation, or in one letter. */
function resembles(known: string, name: string): boolean {
  const [a, b] = [letters(known), letters(name)];
  if (a === b) return true;
  const [long, short] = a.length >= b.length ? [a, b] : [b, a];
  let at = 0;
  while (at < short.length && long[at] === short[at]) at++;
  const rest = long.slice(at + 1);
  return rest === short.slice(long.length === short.length ? at + 1 : at);
}
