/**
 * If stdout is a file or a device, Node.js ignores that a write took only a part of its bytes, as on a disk that fills.
 */
import { writeFileSync } from "node:fs";
import { Socket } from "node:net";

/**
 * Makes each such write take all its bytes, or call `onFailure` before it returns. Pipes and terminals are left alone.
 */
export function completeStdoutWrites(onFailure: (error: NodeJS.ErrnoException) => void): void {
  if ((process.stdout as unknown) instanceof Socket) return;
  process.stdout._write = (chunk: Uint8Array, _encoding, done) => {
    try {
      writeFileSync(1, chunk);
    } catch (error) {
      onFailure(error as NodeJS.ErrnoException);
    }
    done();
  };
}
