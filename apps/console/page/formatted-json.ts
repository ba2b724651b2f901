/**
 * Indents JSON for reading. Only white space changes, so large numbers and repeated names appear as they are stored.
 */
import { visibleText } from "./value-text.ts";

const TEXT_LENGTH_MAX = 256 * 1024;
const INDENTS_MAX = 20;

/**
 * Null for text that is not JSON. Indentation stops at `indentsMax`, because its size grows with the square of the
 * depth.
 */
export function indented(text: string, indentsMax: number): string | null {
  if (text === "") return text;
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  let depth = 0;
  const newline = (): string => `\n${"  ".repeat(Math.min(depth, indentsMax))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[}\]]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    else if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") return token + newline();
    if (token === "}" || token === "]") return newline() + token;
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
}

/** Null unless the text is a JSON object or array that formatting changes. */
export function formattedJson(text: string): string | null {
  if (text.length > TEXT_LENGTH_MAX || !/^\s*[[{]/.test(text)) return null;
  const formatted = indented(text, INDENTS_MAX)?.split("\n").map(visibleText).join("\n") ?? null;
  return formatted === text.trim() ? null : formatted;
}
