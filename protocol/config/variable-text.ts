/** Recognizes what a script or an environment file adds to a value by mistake. */

/** Returns the cause and its remedy, or null if the text looks intended. */
export function variableFault(text: string): string | null {
  if (text === "") return "is empty; is a variable not set?";
  if (text.endsWith("\r")) return "ends with a carriage return; save the script or environment file with LF line ends";
  if (/^(["']).*\1$/s.test(text)) return "has quotes around its value, which would become part of it; remove them";
  return null;
}
