/**
 * Replaces `ws` in the SDK's bundle. The HTTP client of Bun 1.3 cannot upgrade a connection, so the bundled
 * package cannot connect there. Bun has a `ws` of its own, which a program normally gets instead of the package.
 */
import { WebSocket as Bundled } from "ws";

function ofBun(): typeof Bundled {
  const { WebSocket: BuiltIn } = process.getBuiltinModule("ws") as { WebSocket: typeof Bundled };
  return class extends BuiltIn {
    /** Bun has no "upgrade" event, and warns about a listener for it. It does not report how many bytes it has read. */
    override once(event: string, given: unknown): this {
      const listener = given as (...args: unknown[]) => void;
      if (event !== "upgrade") return super.once(event, listener);
      listener({ socket: { bytesRead: 0 } });
      return this;
    }
  } as typeof Bundled;
}

export const WebSocket: typeof Bundled = /^1\.[0-3]\./.test(process.versions.bun ?? "") ? ofBun() : Bundled;
