/**
 * Quotes the words of commands that `kv` prints for users to paste, so that no file name can change what a command
 * means.
 */

const PLAIN = /^[\w@%+=:,./-]+$/;

/** Quotes only where necessary. Control characters are written as `$'\x1b'`. */
export function shellWord(text: string): string {
  if (PLAIN.test(text)) return text;
  if (!/\p{Cc}/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  const escaped = text.replace(/[\\'\p{Cc}]/gu, (character) => {
    const code = character.charCodeAt(0);
    if (code > 0x7f) return `\\u${code.toString(16).padStart(4, "0")}`;
    return code < 0x20 || code === 0x7f ? `\\x${code.toString(16).padStart(2, "0")}` : `\\${character}`;
  });
  return `$'${escaped}'`;
}

/** A name that begins with "-" gets "./" in front, so that it is not read as an option. */
export function shellPath(path: string): string {
  const word = path.startsWith("-") ? `./${path}` : path;
  if (globalThis.process?.platform !== "win32") return shellWord(word);
  // cmd.exe has no single quotes. All Windows shells accept slashes, and double quotes if the text has nothing to
  // expand.
  const slashed = word.replaceAll("\\", "/");
  return PLAIN.test(slashed) || /["$`\p{Cc}]/u.test(slashed) ? shellWord(slashed) : `"${slashed}"`;
}
