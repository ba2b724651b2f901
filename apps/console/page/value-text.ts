/** Shows keys and values as text, or as hexadecimal bytes if they are not plain UTF-8, and reads them back. */

/** A longer binary value is cut off, and cannot be edited. */
export const HEX_BYTES_MAX = 4_096;
/** Bytes per row of a hex dump; few enough to fit on a phone screen. */
export const ROW_BYTES = 8;

const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

const CR_SIGN = "\u240d";
/** A text field turns every line end into a newline. Each form maps the stored line end to the displayed one. */
const LINE_ENDS = { crlf: ["\r\n", "\n"], cr: ["\r", "\n"], mixed: ["\r", CR_SIGN] } as const;

/** What follows the name of a field in its label. */
export const LABELS: Readonly<Record<Shown["form"], string>> = {
  text: "",
  crlf: ", with CRLF at the end of each line",
  cr: ", with CR at the end of each line",
  mixed: `, with ${CR_SIGN} for each carriage return`,
  hex: ", as hexadecimal bytes",
};

export type Shown =
  | { readonly form: "text" | keyof typeof LINE_ENDS; readonly text: string }
  | { readonly form: "hex"; readonly text: string; readonly complete: boolean };

/** The content of a field. */
export type Written = Pick<Shown, "form" | "text">;

/** Whether the text has no control characters other than tabs and line breaks. */
function isPlain(text: string): boolean {
  for (const character of text) {
    const code = character.codePointAt(0) as number;
    const isControl = (code < 0x20 && !"\n\r\t".includes(character)) || (code >= 0x7f && code < 0xa0);
    if (isControl) return false;
  }
  return true;
}

export function textIn(bytes: Uint8Array): string | null {
  try {
    const text = strict.decode(bytes);
    return isPlain(text) ? text : null;
  } catch {
    return null;
  }
}

/** Null if no form can show the line ends. */
export function shownText(text: string): Shown | null {
  if (!text.includes("\r")) return { form: "text", text };
  for (const form of ["crlf", "cr", "mixed"] as const) {
    const shown = { form, text: text.replaceAll(LINE_ENDS[form][0], LINE_ENDS[form][1]) };
    if (!shown.text.includes("\r") && storedText(shown) === text) return shown;
  }
  return null;
}

export function storedText({ form, text }: { form: Exclude<Shown["form"], "hex">; text: string }): string {
  return form === "text" ? text : text.replaceAll(LINE_ENDS[form][1], LINE_ENDS[form][0]);
}

export function shownValue(bytes: Uint8Array): Shown {
  const text = textIn(bytes);
  const shown = text === null ? null : shownText(text);
  if (shown) return shown;
  const rows: string[] = [];
  const end = Math.min(bytes.length, HEX_BYTES_MAX);
  for (let at = 0; at < end; at += ROW_BYTES) rows.push(hexOf(bytes.subarray(at, Math.min(at + ROW_BYTES, end))));
  return { form: "hex", text: rows.join("\n"), complete: end === bytes.length };
}

export function hexOf(bytes: Uint8Array): string {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** The characters of the bytes, as in the right column of a hex dump. */
export function charactersOf(bytes: Uint8Array): string {
  const rows: string[] = [];
  const end = Math.min(bytes.length, HEX_BYTES_MAX);
  for (let at = 0; at < end; at += ROW_BYTES) {
    const row = bytes.subarray(at, Math.min(at + ROW_BYTES, end));
    rows.push([...row].map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "·")).join(""));
  }
  return rows.join("\n");
}

/** Null if the form is `hex` and the text is not a list of hexadecimal bytes. */
export function bytesIn({ form, text }: Written): Uint8Array | null {
  if (form !== "hex") return new TextEncoder().encode(storedText({ form, text }));
  const digits = text.replace(/\s/g, "");
  if (!/^(?:[0-9a-f]{2})*$/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** One line for a list. Bytes that are not text are escaped as `\xff`, as in the output of `kv`. */
export function lineOf(bytes: Uint8Array, charactersMax = 200, oneLine = withoutBreaks): string {
  const start = bytes.subarray(0, charactersMax * 2);
  const text = textIn(start) ?? (start.length < bytes.length ? textIn(withoutCutCharacter(start)) : null);
  const line = text === null ? escaped(start) : oneLine(text);
  return line.length > charactersMax || start.length < bytes.length ? `${line.slice(0, charactersMax)}…` : line;
}

function withoutBreaks(text: string): string {
  return text.replace(/\r\n?|\n/g, "⏎").replaceAll("\t", " ");
}

/** Like `lineOf`, but keys that differ only in spaces or invisible characters look different. */
export function keyLine(key: Uint8Array, charactersMax = 200): string {
  const escapeSpaces = (text: string): string => visibleText(text).replace(/[^\S ]/g, codePoint);
  return lineOf(key, charactersMax, escapeSpaces).replace(/^ | $| (?= )|(?<= ) /g, "␣");
}

function codePoint(character: string): string {
  return `\\u{${character.codePointAt(0)?.toString(16)}}`;
}

/** Escapes invisible characters and bidirectional control characters. */
export function visibleText(text: string): string {
  return text.replace(/[^\P{Cc}\t]|[\p{Cf}\p{Zl}\p{Zp}]/gu, (character) =>
    character === "\r" ? CR_SIGN : codePoint(character),
  );
}

/** Removes a truncated UTF-8 sequence from the end. */
function withoutCutCharacter(bytes: Uint8Array): Uint8Array {
  let end = bytes.length;
  while (end > 0 && end > bytes.length - 4 && ((bytes[end - 1] as number) & 0xc0) === 0x80) end--;
  return bytes.subarray(0, Math.max(0, end - 1));
}

function escaped(bytes: Uint8Array): string {
  return [...bytes]
    .map((byte) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`,
    )
    .join("");
}

export function sizeText(bytes: number): string {
  if (bytes < 1_024) return bytes === 1 ? "1 byte" : `${bytes} bytes`;
  const kib = bytes / 1_024;
  if (kib < 1_024) return `${kib.toFixed(kib < 10 ? 1 : 0)} KiB`;
  const mib = kib / 1_024;
  return mib < 1_024 ? `${mib.toFixed(1)} MiB` : `${(mib / 1_024).toFixed(1)} GiB`;
}
