/** Indents JSON for reading. Only white space changes, so large numbers and repeated names appear as they are stored. */
import { visibleText } from "./value-text.ts";

const TEXT_LENGTH_MAX = 256 * 1024;
/** Indentation grows with the square of the depth. */
const DEPTH_MAX = 20;
const TOKEN = /"(?:[^"\\]+|\\.)*"|\[\s*]|{\s*}|[[\]{},:]|[^\s"[\]{},:]+/g;

/** Null unless the text is a JSON object or array that formatting changes. */
export function formattedJson(text: string): string | null {
  if (text.length > TEXT_LENGTH_MAX || !/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  let formatted = "";
  const line = (change: number): string => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  };
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") formatted += token + line(1);
    else if (token === "}" || token === "]") formatted += line(-1) + token;
    else if (token === ",") formatted += token + line(0);
    else if (token === ":") formatted += ": ";
    else formatted += token.startsWith('"') ? visibleText(token) : token.replace(/\s/g, "");
  }
  return formatted === text.trim() ? null : formatted;
}
