/** Writes long output. */
import { type Io, writeOut } from "./io.ts";
import { progressOn } from "./progress.ts";

const FLUSH_CHARACTERS = 64 * 1024;

/** Writes one line per entry, buffered and with backpressure. Returns the number of lines. */
export async function writeLines<T>(
  io: Io,
  entries: AsyncIterable<T> | Iterable<T>,
  line: (entry: T) => string,
): Promise<number> {
  let pending = "";
  let count = 0;
  // The reader of a pipe may write to the same terminal, and the progress line would garble its output.
  const progress = io.stderr.isTTY && io.writesFile?.() ? progressOn(io, { label: "wrote", unit: "lines" }) : null;
  try {
    for await (const entry of entries) {
      pending += `${line(entry)}\n`;
      count += 1;
      if (pending.length < FLUSH_CHARACTERS) continue;
      await writeOut(io, pending);
      pending = "";
      progress?.update(() => ({ count, share: null }));
    }
  } finally {
    progress?.end();
  }
  if (pending !== "") await writeOut(io, pending);
  return count;
}
