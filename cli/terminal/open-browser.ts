/**
 * Opens the console in the user's browser. All users of a machine can see the arguments of its processes, so the
 * address with the token goes into a private file that redirects to it.
 */
import { spawn } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Io } from "./io.ts";

const FILE = "open-console.html";

/** The program that opens a browser; null if there is no screen. */
export function openerOf({ env }: Pick<Io, "env">, platform: NodeJS.Platform = process.platform): string | null {
  if (platform === "darwin") return "open";
  return env.DISPLAY || env.WAYLAND_DISPLAY ? "xdg-open" : null;
}

/** Returns the file's path. `url` is not escaped, so it must have no characters that are special in HTML. */
export function writeRedirect(folder: string, url: string): string {
  const path = join(folder, FILE);
  rmSync(path, { force: true });
  const page = `<!doctype html><meta charset="utf-8"><title>Quorate</title><meta http-equiv="refresh" content="0;url=${url}">`;
  writeFileSync(path, page, { mode: 0o600, flag: "wx" });
  return path;
}

export function openInBrowser(opener: string, file: string): Promise<boolean> {
  return new Promise((resolve) => {
    const child = spawn(opener, [pathToFileURL(file).href], { stdio: "ignore", detached: true });
    child.on("error", () => resolve(false));
    child.on("exit", (code) => resolve(code === 0));
    child.unref();
  });
}
