/** Recognizes a rename that failed because of a mount point. Node.js offers no way to find one beforehand. */

/**
 * Which end of the rename is the obstacle: the source is a mount point, or the target is under another one. overlayfs
 * reports a source directory of a lower layer like the latter. Null for any other failure. On Windows, EBUSY means an
 * open file.
 */
export function mountInTheWay(cause: unknown): "source" | "target" | null {
  const { code } = (cause ?? {}) as NodeJS.ErrnoException;
  if (code === "EXDEV") return "target";
  return code === "EBUSY" && process.platform !== "win32" ? "source" : null;
}
