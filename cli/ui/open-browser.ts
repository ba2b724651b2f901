/**
 * Opens the console in the user's browser. All users of a machine can see the arguments of its processes. So the address with the token is
 * not an argument. Instead, the browser gets a file that only the user can read, and this file leads to the address.
 */
import { spawn } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Io } from "../terminal/io.ts";

const FILE = "open-console.html";

/** Returns the program that opens an address in the user's browser, or null if there is no screen. */
export function openerOf({ env }: Pick<Io, "env">, platform: NodeJS.Platform = process.platform): string | null {
  if (platform === "darwin") return "open";
  return env.DISPLAY || env.WAYLAND_DISPLAY ? "xdg-open" : null;
}

/** Writes the file that leads to the address, and returns its path. `url` must not contain characters with a special meaning in HTML. */
export function writeRedirect(folder: string, url: string): string {
  const path = join(folder, FILE);
  rmSync(path, { force: true });
  const page = `<!doctype html><meta charset="utf-8"><title>Quorate</title><meta http-equiv="refresh" content="0;url=${url}">`;
  writeFileSync(path, page, { mode: 0o600, flag: "wx" });
  return path;
}

/** Resolves with true if the program has started a browser. */
export function openInBrowser(opener: string, file: string): Promise<boolean> {
  return new Promise((resolve) => {
    const child = spawn(opener, [pathToFileURL(file).href], { stdio: "ignore", detached: true });
    child.on("error", () => resolve(false));
    child.on("exit", (code) => resolve(code === 0));
    child.unref();
  });
}
