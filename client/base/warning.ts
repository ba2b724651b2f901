/** Reports a mistake of the program that must not end it. */
export function emitWarning(text: string): void {
  const { process, console } = globalThis as {
    process?: { emitWarning?: (text: string, type: string) => void };
    console?: { warn(text: string): void };
  };
  if (process?.emitWarning) process.emitWarning(text, "QuorateWarning");
  else console?.warn(`quorate: ${text}`);
}
